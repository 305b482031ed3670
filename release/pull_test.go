package main

import (
	"net/http"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// publicRegistry is where the workflow publishes, and where the charts expect the image.
const publicRegistry = "ghcr.io"

func (r release) image(tag string) string { return r.registry.host + "/" + imagePath + ":" + tag }

func (r release) chart(name string) string {
	return "oci://" + r.registry.host + "/" + path.Dir(imagePath) + "/charts/" + name
}

// testPullImage checks that both tags have the image of the release's archive, with all platforms.
func (r release) testPullImage(t *testing.T) {
	u := r.user(t, t.TempDir())
	u.run("tar", "-xzf", r.file("locksidecar-image-vVERSION.tar.gz"), "--one-top-level=archive")

	// skopeo can rewrite an index, so the archive must pass through it too.
	u.run("skopeo", "copy", "--all", "oci:archive:"+r.tag, "oci:built:image")
	for _, tag := range []string{r.tag, r.version} {
		u.run("skopeo", "copy", "--all", "docker://"+r.image(tag), "oci:"+tag+":image")
		u.run("diff", "-r", "built/blobs", tag+"/blobs")
	}
}

func (r release) testRunImage(t *testing.T) {
	if exec.CommandContext(t.Context(), "docker", "info").Run() != nil {
		t.Skip("Docker is unavailable")
	}

	// Docker accepts any certificate from a registry on loopback.
	u := user{T: t, env: environment()}
	image := r.image(r.tag)
	u.run("docker", "pull", image)
	t.Cleanup(func() { _ = exec.Command("docker", "image", "rm", image).Run() })

	container := strings.TrimSpace(u.run("docker", "create", "--network=none", "--read-only", image, "dev"))
	t.Cleanup(func() { _ = exec.Command("docker", "rm", "--force", container).Run() })
	u.run("docker", "start", container)
	u.run("docker", "exec", container, "/locksidecar", "wait")
	verify.Contains(t, "the output of a command under a lock",
		u.run("docker", "exec", container, "/locksidecar", "exec", "pulled", "--", "/locksidecar", "version"), "locksidecar "+r.tag+" ")
}

// testInstallChart installs the chart on an API server, which must then inject the published image.
func (r release) testInstallChart(t *testing.T) {
	u := r.user(t, t.TempDir())
	helm := helmProgram(t)
	for _, name := range []string{"locksidecar", "locksidecar-lib"} {
		u.run(helm, "pull", r.chart(name), "--version", r.version)
		u.run("cmp", name+"-"+r.version+".tgz", r.file(name+"-VERSION.tgz"))
	}

	server := kubetest.Start(t)
	namespace := server.NewNamespace(t)
	server.Must(t, http.MethodPost, "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings", kubetest.Object{
		"metadata": kubetest.Object{"name": "installer"},
		"roleRef":  kubetest.Object{"kind": "ClusterRole", "name": "cluster-admin"},
		"subjects": []kubetest.Object{{"kind": "ServiceAccount", "name": kubetest.Account, "namespace": namespace.Name}},
	}, nil)

	u.env = append(u.env, "KUBECONFIG="+filepath.Join(u.dir, "none"), "HELM_KUBEAPISERVER="+server.URL,
		"HELM_KUBECAFILE="+namespace.CredentialsDir+"/ca.crt", "HELM_KUBETOKEN="+u.run("cat", namespace.CredentialsDir+"/token"))
	u.run(helm, "install", "locksidecar", r.chart("locksidecar"), "--version", r.version, "--namespace", namespace.Name,
		"--set", "store.type=kubernetes,store.kubernetes.namespaces={"+namespace.Name+"}")

	image := publicRegistry + "/" + imagePath + ":" + r.tag
	want := []string{image}
	var got []string
	var err error
	if !verify.Poll(time.Minute, 100*time.Millisecond, func() bool {
		got, err = injectedImages(server, namespace.Name)
		return slices.Equal(got, want)
	}) {
		t.Errorf("injected images = %q, error = %v; want %q", got, err, want)
	}
}

// helmProgram returns the path of the Helm that e2e/go.mod pins.
func helmProgram(t *testing.T) string {
	return strings.TrimSpace(string(must(exec.CommandContext(t.Context(), "go", "-C", "../e2e", "tool", "-n", "helm").Output())))
}

func injectedImages(server *kubetest.Server, namespace string) (images []string, err error) {
	var pod struct {
		Spec struct{ InitContainers []struct{ Image string } }
	}
	err = server.Do(http.MethodPost, "/api/v1/namespaces/"+namespace+"/pods?dryRun=All", kubetest.Object{
		"metadata": kubetest.Object{"name": "app", "labels": kubetest.Object{"locksidecar.io/inject": "true"}},
		"spec":     kubetest.Object{"serviceAccountName": kubetest.Account, "containers": []kubetest.Object{{"name": "app", "image": "app"}}},
	}, &pod)
	for _, container := range pod.Spec.InitContainers {
		images = append(images, container.Image)
	}
	return images, err
}
