package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// kubernetesCommands captures the first code block after the README's Kubernetes heading.
var kubernetesCommands = regexp.MustCompile("(?s)\n##+ [^\n]*Kubernetes[^\n]*\n.*?```\\w*\n(.*?)\n```")

// TestReadmeCommands runs the README's Kubernetes commands in a shell. Test images
// stand in for the images that the commands do not build.
func TestReadmeCommands(t *testing.T) {
	skipIfShort(t)
	s := newScenario(t, "readme")
	s.loadExampleImages()
	text, err := os.ReadFile("../README.md")
	if err != nil {
		t.Fatal(err)
	}

	match := kubernetesCommands.FindStringSubmatch(string(text))
	if match == nil {
		t.Fatal("the README has no commands for Kubernetes")
	}

	bin := s.buildTools(map[string]string{"helm": "helm.sh/helm/v4/cmd/helm", "kind": "sigs.k8s.io/kind", "kubectl": "./kubectl"})
	shell := func(ctx context.Context, script string) (string, error) {
		command := exec.CommandContext(ctx, "bash", "-euxo", "pipefail", "-c", script)
		command.Dir = ".."
		command.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(bin, "kubeconfig"), "KIND_CLUSTER_NAME="+s.name,
			"PATH="+bin+string(os.PathListSeparator)+os.Getenv("PATH"))
		out, err := command.CombinedOutput()
		return string(out), err
	}

	t.Cleanup(func() {
		if out, err := shell(context.Background(), `helm uninstall locksidecar --namespace locksidecar --wait
			kubectl delete --namespace default --ignore-not-found --now pod/demo cronjob/nightly-report job/one job/two deployment/redis service/redis
			kubectl delete --ignore-not-found namespace locksidecar`); err != nil {
			t.Errorf("clean-up failed: %v\n%s", err, out)
		}
	})

	out, err := shell(t.Context(), match[1]+`
		kubectl apply --namespace default -f examples/kubernetes/cronjob.yaml
		for run in one two; do kubectl create job --namespace default --from=cronjob/nightly-report $run; done
		for run in one two; do kubectl wait --namespace default --for=condition=Complete --timeout=2m job/$run; done
		kubectl logs --namespace default --selector app=nightly-report --container app --tail=-1
		helm test locksidecar --namespace locksidecar`)
	if err != nil || strings.Count(out, "reporting with fencing token ") != 1 {
		t.Errorf("error = %v, want none, and exactly one report in the output:\n%s", err, out)
	}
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
