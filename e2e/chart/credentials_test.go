package charttest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

var tokenMount = corev1.VolumeMount{Name: "token", MountPath: "/etc/locksidecar/volume", ReadOnly: true}

// tokenPod returns the manual's pod with a short-lived token, with more or other annotations.
func tokenPod(t *testing.T, annotations ...string) *corev1.Pod {
	t.Helper()
	return pod(t, yamlBlock(t, "../../docs/chart.md", "locksidecar.io/password-file"), annotations...)
}

func hasTokenMount(mounts []corev1.VolumeMount) bool {
	return slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return cmp.Equal(m, tokenMount) })
}

func initContainerNames(spec corev1.PodSpec) string {
	var names []string
	for _, c := range spec.InitContainers {
		names = append(names, c.Name)
	}
	return strings.Join(names, " ")
}

// admittedSidecar creates a pod, which must cause no warning, and returns its sidecar.
func (c *cluster) admittedSidecar(t *testing.T, app *corev1.Pod) corev1.Container {
	t.Helper()
	result := c.create(t, app)
	if result.denied != nil || len(result.warnings) > 0 {
		t.Fatalf("denial = %v, warnings = %q; want neither", result.denied, result.warnings)
	}
	containers := result.pod.Spec.InitContainers
	return containers[slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == "locksidecar" })]
}

// The file replaces the Secret's password on every store, in both charts alike.
func TestPasswordFromVolume(t *testing.T) {
	withUser := func(v values, path string) values {
		return v.with(path+".existingSecret", "login").with(path+".usernameKey", "user")
	}
	for name, tt := range map[string]struct {
		v     values
		store string
	}{
		"Redis":                      {minimal(), "REDIS"},
		"Redis with a Secret":        {withUser(minimal(), "redis"), "REDIS"},
		"etcd":                       {withUser(etcd("etcd:2379"), "store.etcd"), "ETCD"},
		"ZooKeeper":                  {withUser(zookeeper("zk:2181"), "store.zookeeper"), "ZOOKEEPER"},
		"PostgreSQL":                 {postgres(), "POSTGRES"},
		"PostgreSQL with a password": {postgres().with("store.postgres.passwordKey", "password"), "POSTGRES"},
	} {
		t.Run(name, func(t *testing.T) {
			sidecar := installed(t, tt.v).admittedSidecar(t, withoutExitHook(tokenPod(t)))

			got := slices.DeleteFunc(slices.Clone(sidecar.Env), func(e corev1.EnvVar) bool { return !strings.HasSuffix(e.Name, "_PASSWORD_FILE") })
			want := []corev1.EnvVar{{Name: "LOCKSIDECAR_" + tt.store + "_PASSWORD_FILE", Value: "/etc/locksidecar/volume/password"}}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("password files (-want +got):\n%s", diff)
			}
			if !hasTokenMount(sidecar.VolumeMounts) {
				t.Errorf("mounts = %+v, want %+v", sidecar.VolumeMounts, tokenMount)
			}

			library := withSidecar(t, pod(t, ""), tt.v.with("volume", "token").with("passwordFile", "password")).Spec.InitContainers[0]
			if diff := cmp.Diff(library, sidecar); diff != "" {
				t.Errorf("(-library +injected):\n%s", diff)
			}
		})
	}
}

// A volume may hold something else, such as a proxy's socket.
func TestVolumeAloneKeepsPassword(t *testing.T) {
	sidecar := installed(t, minimal().with("redis.existingSecret", "login")).admittedSidecar(t, tokenPod(t, "password-file", ""))
	if got, want := env(sidecar)["REDIS_PASSWORD_FILE"], "/etc/locksidecar/redis/password"; got != want || !hasTokenMount(sidecar.VolumeMounts) {
		t.Errorf("password file = %q, mounts = %+v; want %q and the volume", got, sidecar.VolumeMounts, want)
	}
}

func TestSidecarStartsAfterNamedContainer(t *testing.T) {
	c := installed(t, minimal())
	const text = "spec: {initContainers: [{name: setup}, {name: proxy, restartPolicy: Always}, {name: migrate}]}"
	for after, want := range map[string]string{
		"":        "locksidecar setup proxy migrate",
		"setup":   "setup locksidecar proxy migrate",
		"proxy":   "setup proxy locksidecar migrate",
		"migrate": "setup proxy migrate locksidecar",
	} {
		app := pod(t, text, "start-after", after, "bin", "true", "cpu-limit", "2")
		for _, workload := range workloads(app) {
			c.apply(t, workload).checkWarning(t, "")
		}

		result := c.create(t, app)
		if result.denied != nil || len(result.warnings) > 0 {
			t.Fatalf("after %q: denial = %v, warnings = %q; want neither", after, result.denied, result.warnings)
		}
		if got := initContainerNames(result.pod.Spec); got != want {
			t.Errorf("after %q: init containers = %s, want %s", after, got, want)
		}
		for _, container := range result.pod.Spec.InitContainers {
			limited := container.Resources.Limits.Cpu().Value() == 2
			if injected := strings.HasPrefix(container.Name, "locksidecar"); limited != injected {
				t.Errorf("after %q: container %s has the sidecar's CPU limit: %t, want %t", after, container.Name, limited, injected)
			}
		}
	}
}

// The pod is denied, and the user who applies its workload gets a warning.
func TestMistakenCredentialAnnotations(t *testing.T) {
	c := installed(t, minimal().with("stores.leases", leases()["store"]))
	ownSidecar := pod(t, "spec: {initContainers: [{name: locksidecar, restartPolicy: Always}, {name: proxy}]}", "start-after", "proxy")
	for name, tt := range map[string]struct {
		pod  *corev1.Pod
		want []string
	}{
		"an unknown container":       {tokenPod(t, "start-after", "token-writr"), []string{"locksidecar.io/start-after", "token-writr"}},
		"no init containers":         {pod(t, "", "start-after", "proxy"), []string{"locksidecar.io/start-after", "proxy"}},
		"a regular container":        {tokenPod(t, "start-after", "app"), []string{"locksidecar.io/start-after", "restartPolicy"}},
		"the sidecar itself":         {tokenPod(t, "start-after", "locksidecar"), []string{"locksidecar.io/start-after"}},
		"after the pod's sidecar":    {ownSidecar, []string{"locksidecar.io/start-after", "proxy"}},
		"an unknown volume":          {tokenPod(t, "volume", "tokn"), []string{"locksidecar.io/volume", "tokn"}},
		"a file without a volume":    {tokenPod(t, "volume", ""), []string{"locksidecar.io/password-file", "locksidecar.io/volume"}},
		"an absolute path":           {tokenPod(t, "password-file", "/token/password"), []string{"locksidecar.io/password-file"}},
		"a path outside the volume":  {tokenPod(t, "password-file", "../redis/password"), []string{"locksidecar.io/password-file"}},
		"a store without a password": {tokenPod(t, "store", "leases"), []string{"locksidecar.io/password-file"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, want := range tt.want {
				c.mustBeDenied(t, tt.pod, want)
				c.apply(t, workloads(tt.pod)[0]).checkWarning(t, want)
			}
		})
	}
}

func TestVolumeFromClaimTemplate(t *testing.T) {
	set := workloads(pod(t, "", "volume", "data"))[1].(*appsv1.StatefulSet)
	set.Spec.VolumeClaimTemplates = []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}}}
	installed(t, minimal()).apply(t, set).checkWarning(t, "")
}

func TestLibraryRejectsUnusablePasswordFile(t *testing.T) {
	for name, v := range map[string]values{
		"without a volume": minimal().with("passwordFile", "password"),
		"an absolute path": minimal().with("volume", "token").with("passwordFile", "/token/password"),
		"with Leases":      leases().with("volume", "token").with("passwordFile", "password"),
	} {
		_, err := helm("testdata/app", values{"locksidecar": map[string]any(v)}, kube)
		if err == nil || !strings.Contains(err.Error(), "passwordFile") {
			t.Errorf("%s: error = %v, want one that names passwordFile", name, err)
		}
	}
}

// The binary logs in with the volume's file, and names a path that does not exist.
func TestBinaryReadsPasswordFromVolume(t *testing.T) {
	redis := redistest.Start(t)
	redis.Do("CONFIG", "SET", "requirepass", "first-token")
	volume := t.TempDir()
	if err := os.WriteFile(filepath.Join(volume, "password"), []byte("first-token\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	c := installed(t, minimal().with("redis.addresses", []any{redis.Addr()}))
	lock := func(app *corev1.Pod) (int, string) {
		return run(t, c.admittedSidecar(t, app), volume, "exec", "--direct", "key", "--", "/locksidecar", "version")
	}
	if code, out := lock(tokenPod(t)); code != 0 {
		t.Errorf("exit code = %d, want 0: %s", code, out)
	}
	if code, out := lock(tokenPod(t, "password-file", "pasword")); code != 2 || !strings.Contains(out, "/pasword") {
		t.Errorf("with a mistyped path: exit code = %d, want 2 and an error with the path: %s", code, out)
	}
}

func TestComponentWithTokenWriter(t *testing.T) {
	c := installed(t, minimal())
	app := tokenPod(t)
	app.Spec.InitContainers = append(app.Spec.InitContainers, corev1.Container{Name: "migrate"})
	deployment := workloads(app)[0].(*appsv1.Deployment)
	deployment.Name = "shop"

	for bin, want := range map[bool]string{false: "token-writer locksidecar migrate", true: "token-writer locksidecar locksidecar-bin migrate"} {
		built := kustomize(t, map[string]string{
			"app.yaml":           manifest(t, deployment, true, bin),
			"kustomization.yaml": "resources: [app.yaml]\ncomponents: [locksidecar]\n" + documented(t, "name: token-writer"),
		})[0]

		spec := templateOf(built).Spec
		if got := initContainerNames(spec); got != want {
			t.Fatalf("init containers = %s, want %s", got, want)
		}
		if mounts := spec.InitContainers[1].VolumeMounts; !hasTokenMount(mounts) {
			t.Errorf("the sidecar's mounts = %+v, want %+v", mounts, tokenMount)
		}
		c.apply(t, built).checkWarning(t, "")
	}
}
