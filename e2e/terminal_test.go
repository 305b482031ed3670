package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// commandsOf returns the shell commands in one section of a page.
func commandsOf(t *testing.T, page, heading string) string {
	t.Helper()
	return strings.Join(blocksOf(t, page, heading, "sh"), "")
}

// blocksOf returns the code blocks of one language in one section of a page.
func blocksOf(t *testing.T, page, heading, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(text), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, block[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no %s block under %q", page, language, heading)
	}
	return blocks
}

// terminal runs scripts as a reader of the manual would, with the cluster's current context.
type terminal struct {
	*scenario
	workDir, tools, path string
}

func newTerminal(s *scenario, workDir string) terminal {
	s.Helper()
	tools := s.buildTools(map[string]string{"helm": "helm.sh/helm/v4/cmd/helm", "kind": "sigs.k8s.io/kind", "kubectl": "./kubectl"})
	return terminal{s, workDir, tools, tools + string(os.PathListSeparator) + os.Getenv("PATH")}
}

// withHelm3 returns a terminal whose helm is Helm 3.
func (term terminal) withHelm3() terminal {
	term.Helper()
	term.buildTools(map[string]string{"helm3/helm": "helm.sh/helm/v3/cmd/helm"})
	term.path = filepath.Join(term.tools, "helm3") + string(os.PathListSeparator) + term.path
	return term
}

// run runs a script, which must succeed, and returns its output. It also works in a clean-up.
func (term terminal) run(script string) string {
	term.Helper()
	out, err := term.try(script)
	if err != nil {
		term.Fatalf("%v:\n%s", err, out)
	}
	return out
}

// wantFailure runs a script, which must fail and print the cause.
func (term terminal) wantFailure(script, cause string) {
	term.Helper()
	if out, err := term.try(script); err == nil || !strings.Contains(out, cause) {
		term.Fatalf("got the error %v, want a failure with %q:\n%s", err, cause, out)
	}
}

// failHelmTest runs helm test, which must fail. It returns the output of the page's command for the cause.
func (term terminal) failHelmTest(page string) string {
	term.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		term.Fatal(err)
	}
	command := regexp.MustCompile("`(kubectl logs [^`]*)` shows the cause").FindSubmatch(text)
	if command == nil {
		term.Fatalf("%s has no command that shows why helm test has failed", page)
	}

	term.wantFailure("helm test locksidecar --namespace locksidecar", "failed")
	return term.run(string(command[1]))
}

func (term terminal) try(script string) (string, error) {
	command := exec.Command("bash", "-euxo", "pipefail", "-c", script)
	command.Dir = term.workDir
	command.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(term.tools, "kubeconfig"), "KIND_CLUSTER_NAME="+term.name, "PATH="+term.path)
	out, err := command.CombinedOutput()
	return string(out), err
}

// follow runs the commands of a transcript. Each must print what the page shows after it,
// where an ellipsis stands for part of a line. The exit code is ignored, because the page
// also shows failures, and a command that kills its own container may not finish.
func (term terminal) follow(transcript string) {
	term.Helper()
	for step := range strings.SplitSeq(strings.TrimPrefix(transcript, "$ "), "\n$ ") {
		command, shown, _ := strings.Cut(step, "\n")
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.TrimSpace(shown)), "…", ".*")
		if out := term.run("set +ex\n" + command + "\ntrue"); !regexp.MustCompile(pattern).MatchString(out) {
			term.Fatalf("%s printed\n%s\nthe page shows\n%s", command, out, shown)
		}
	}
}

// uninstallChart removes the release that the manual installs.
const uninstallChart = `
	helm uninstall locksidecar --namespace locksidecar --ignore-not-found --wait
	kubectl delete --ignore-not-found namespace locksidecar`

// toolsMutex keeps parallel scenarios from writing the same files at once.
var toolsMutex sync.Mutex

// buildTools builds Go commands into a directory that scenarios share, writes the
// cluster's kubeconfig there, and returns the directory.
func (s *scenario) buildTools(packages map[string]string) string {
	s.Helper()
	toolsMutex.Lock()
	defer toolsMutex.Unlock()

	dir := filepath.Join(s.kindCluster.dir, "tools")
	for name, pkg := range packages {
		build := exec.CommandContext(s.ctx(), "go", "build", "-o", filepath.Join(dir, name), pkg)
		if text, err := build.CombinedOutput(); err != nil {
			s.Fatalf("go build %s: %v\n%s", pkg, err, text)
		}
	}

	if _, err := os.Stat(filepath.Join(dir, "kubeconfig")); err == nil {
		return dir // another scenario may be reading it
	}
	config, err := s.provider.KubeConfig(s.name, false)
	if err != nil {
		s.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "kubeconfig"), []byte(config), 0o600); err != nil {
		s.Fatal(err)
	}
	return dir
}
