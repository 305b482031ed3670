package upgrade

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// cluster is an API server, and the programs that deploy to it.
type cluster struct {
	server *kubetest.Server
	tools  string // has kubectl, helm3/helm and helm4/helm
}

func startCluster(t *testing.T) cluster {
	t.Helper()
	tools := filepath.Join(sidecartest.Root, "bin", "test", "upgrade")
	for name, pkg := range map[string]string{
		"helm3/helm": "helm.sh/helm/v3/cmd/helm",
		"helm4/helm": "helm.sh/helm/v4/cmd/helm",
		"kubectl":    "../kubectl",
	} {
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", filepath.Join(tools, name), pkg).CombinedOutput(); err != nil {
			t.Fatalf("go build %s: %v\n%s", pkg, err, out)
		}
	}

	return cluster{kubetest.Start(t), tools}
}

// terminal runs commands in a new directory, with a namespace of its own.
type terminal struct {
	*testing.T
	cluster
	client         *kubernetes.Clientset
	dir, namespace string
}

func (c cluster) newTerminal(t *testing.T) terminal {
	t.Helper()
	term := terminal{T: t, cluster: c, dir: t.TempDir(), namespace: c.server.NewNamespace(t).Name}
	kubeconfig := c.server.Kubeconfig(term.namespace)
	term.save("kubeconfig", kubeconfig)

	config, err := clientcmd.RESTConfigFromKubeConfig([]byte(kubeconfig))
	verify.NoError(t, err)
	term.client, err = kubernetes.NewForConfig(config)
	verify.NoError(t, err)
	return term
}

func (term terminal) save(name, text string) {
	term.Helper()
	path := filepath.Join(term.dir, name)
	verify.NoError(term, os.MkdirAll(filepath.Dir(path), 0o700))
	verify.NoError(term, os.WriteFile(path, []byte(text), 0o600))
}

// run runs a script, which must succeed. The command helm is "helm3", or by default "helm4".
func (term terminal) run(helm, script string) {
	term.Helper()
	command := exec.CommandContext(term.Context(), "bash", "-euo", "pipefail", "-c", script)
	command.Dir = term.dir
	command.Env = []string{
		"HOME=" + term.dir,
		"KUBECONFIG=" + filepath.Join(term.dir, "kubeconfig"),
		"PATH=" + filepath.Join(term.tools, cmp.Or(helm, "helm4")) + ":" + term.tools + ":" + os.Getenv("PATH"),
		"ROOT=" + sidecartest.Root,
	}
	if out, err := command.CombinedOutput(); err != nil {
		term.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// workingTree stands for the commit of the version under test.
const workingTree = ""

// copySource replaces a directory with one of the repository, as it was at a commit.
func (term terminal) copySource(commit, from, to string) {
	term.Helper()
	archive := `git -C "$ROOT" -c safe.directory="$ROOT" archive ` + commit + ":" + from
	if commit == workingTree {
		archive = `tar -c -C "$ROOT/` + from + `" .`
	}
	term.run("", "rm -rf "+to+"; mkdir -p "+to+"; "+archive+" | tar -x -C "+to)
}
