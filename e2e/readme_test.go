package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// shellBlock captures the commands in a page's code block.
var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// commandsOf returns the shell commands in one section of a page.
func commandsOf(t *testing.T, page, heading string) (script string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(text), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, block := range shellBlock.FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	if script == "" {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return script
}

// terminal runs scripts as a reader of the manual would, with the cluster's current context.
type terminal struct {
	*scenario
	workDir, tools string
}

func newTerminal(s *scenario, workDir string) terminal {
	s.Helper()
	tools := s.buildTools(map[string]string{"helm": "helm.sh/helm/v4/cmd/helm", "kind": "sigs.k8s.io/kind", "kubectl": "./kubectl"})
	return terminal{s, workDir, tools}
}

// run runs a script, which must succeed, and returns its output. It also works in a clean-up.
func (term terminal) run(script string) string {
	term.Helper()
	command := exec.Command("bash", "-euxo", "pipefail", "-c", script)
	command.Dir = term.workDir
	command.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(term.tools, "kubeconfig"), "KIND_CLUSTER_NAME="+term.name,
		"PATH="+term.tools+string(os.PathListSeparator)+os.Getenv("PATH"))
	out, err := command.CombinedOutput()
	if err != nil {
		term.Fatalf("%v:\n%s", err, out)
	}
	return string(out)
}

// uninstallChart removes the release that the manual installs.
const uninstallChart = `
	helm uninstall locksidecar --namespace locksidecar --ignore-not-found --wait
	kubectl delete --ignore-not-found namespace locksidecar`

// TestReadmeCommands runs the README's Kubernetes commands in a shell. Test images
// stand in for the images that the commands do not build.
func TestReadmeCommands(t *testing.T) {
	skipIfShort(t)
	s := getCluster(t).newScenario(t, "readme")
	s.loadExampleImages()
	term := newTerminal(s, "..")
	defer term.run(`
		kubectl delete --ignore-not-found --now pod/demo job/first-run
		kubectl delete --ignore-not-found -f examples/kubernetes/without-chart.yaml -f examples/kubernetes/cronjob-without-chart.yaml
		kubectl delete leases --all` + uninstallChart)

	term.run(commandsOf(t, "../README.md", "## On Kubernetes"))

	term.run("kubectl wait --for=condition=Complete --timeout=1m job/first-run")
	leases := term.run("kubectl get leases --namespace default")
	for _, holder := range []string{"locksidecar/default/my-app-", "locksidecar/default/demo"} {
		verify.Contains(t, "the namespace's Leases", leases, holder)
	}
	term.run("helm test locksidecar --namespace locksidecar") // it can be repeated
}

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
