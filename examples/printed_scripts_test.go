package examples

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var shells = [][]string{{"bash"}, {"dash"}, {"busybox", "sh"}}

type scriptKind int

const (
	jobScript    scriptKind = iota // ends with its work
	leaderScript                   // runs under exec without a run ID
	workerScript                   // repeats its work, and relies on release-on-exit
)

// printedScript is a shell script from the manual or a manifest, into which the reader puts work.
type printedScript struct {
	kind        scriptKind
	wrapper     []string // the command that starts the shell
	options     []string // the shell's
	code        string
	placeholder *regexp.Regexp
}

// withWork returns the script with shell commands in place of its placeholder.
func (s printedScript) withWork(t *testing.T, work string) printedScript {
	t.Helper()
	if got := len(s.placeholder.FindAllString(s.code, -1)); got != 1 {
		t.Fatalf("%d matches for %s, want one in:\n%s", got, s.placeholder, s.code)
	}
	s.code = s.placeholder.ReplaceAllLiteralString(s.code, work)
	return s
}

// start runs the script in a new directory, with the line "data" as its input.
func (s printedScript) start(t *testing.T, sidecar *sidecartest.Process, shell []string) *sidecartest.Process {
	args := slices.Concat(s.wrapper, shell, s.options, []string{s.code})
	for i, arg := range args {
		args[i] = pointAt(sidecar, arg)
	}
	cmd := sidecartest.Command(t, "env", []string{"URL=" + sidecar.URL}, args...)
	cmd.Stdin = strings.NewReader("data\n")
	return sidecartest.Launch(t, cmd)
}

// manualScripts returns the scripts that the manual passes to exec, by name.
func manualScripts(t *testing.T) map[string]printedScript {
	scripts := make(map[string]printedScript)

	// TestGuides runs these commands with their own flags. A run ID shows what counts as done.
	quotedJob := regexp.MustCompile(`(?s)locksidecar exec .* -- sh (-\w+) '([^']*)'`)
	withRunID := []string{"locksidecar", "exec", "--id=1", "job", "--"}

	for _, page := range append(pages(), jobsGuide, kubernetesPage) {
		for i, block := range readBlocks(t, page) {
			name := fmt.Sprint(path.Base(page), "/", i+1)
			if job := quotedJob.FindStringSubmatch(block.code); job != nil {
				scripts[name] = printedScript{jobScript, withRunID, job[1:2], job[2], wholeScript}
			}
		}
	}
	verify.AtLeast(t, "scripts in the manual", len(scripts), 6)
	return scripts
}

var composeFiles = []string{"compose/compose.yaml", "compose/compose.postgres.yaml"}

var wholeScript = regexp.MustCompile(`(?s).+`)

// manifestScripts returns the scripts of the Kubernetes and Compose examples, by file name.
func manifestScripts(t *testing.T) map[string]printedScript {
	scripts := make(map[string]printedScript)
	add := func(kind scriptKind, placeholder *regexp.Regexp, files ...string) {
		for _, file := range files {
			words := shellCommandOf(t, file)
			shell, last := slices.Index(words, "sh"), len(words)-1
			scripts[file] = printedScript{kind, words[:shell], words[shell+1 : last], words[last], placeholder}
		}
	}

	add(jobScript, wholeScript, "kubernetes/job.yaml", "kubernetes/cronjob.yaml", "kubernetes/migration.yaml", "kubernetes/schedule.yaml")
	add(jobScript, wholeScript, composeFiles...)
	add(workerScript, regexp.MustCompile(`sleep 1[^;\n]*# replace with your work`), "kubernetes/curl.yaml", "kubernetes/curl-without-chart.yaml")
	add(leaderScript, regexp.MustCompile(`exec sleep infinity`), "kubernetes/deployment.yaml", "kubernetes/kustomize/deployment.yaml",
		"kubernetes/statefulset.yaml", "kubernetes/without-chart.yaml", "kubernetes/leader-service.yaml")

	// schedule does not exit with its run, so exec takes its place.
	schedule := scripts["kubernetes/schedule.yaml"]
	schedule.wrapper = scripts["kubernetes/cronjob.yaml"].wrapper
	scripts["kubernetes/schedule.yaml"] = schedule

	// The loop that patches the Service needs a cluster, so another background process takes its place.
	service := scripts["kubernetes/leader-service.yaml"]
	_, rest, _ := strings.Cut(service.code, "done &")
	service.code = "sleep 600 &" + rest
	scripts["kubernetes/leader-service.yaml"] = service
	return scripts
}

// shellCommandOf returns the command line of an example's first container that starts sh.
func shellCommandOf(t *testing.T, file string) []string {
	t.Helper()
	local := strings.NewReplacer("/opt/locksidecar/", "", "$$", "$") // Kubernetes and Compose both reduce $$
	decoder := yaml.NewDecoder(strings.NewReader(local.Replace(readFile(t, "examples/"+file))))
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); err != nil {
			t.Fatalf("%s: found no container that starts sh: %v", file, err)
		}
		if words := findShellCommand(&document); words != nil {
			return words
		}
	}
}

func findShellCommand(node *yaml.Node) []string {
	var container struct{ Entrypoint, Command, Args []string }
	if node.Decode(&container) == nil {
		if words := slices.Concat(container.Entrypoint, container.Command, container.Args); slices.Contains(words, "sh") {
			return words
		}
	}
	for _, child := range node.Content {
		if words := findShellCommand(child); words != nil {
			return words
		}
	}
	return nil
}
