package charttest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

// Every example must be admitted without warnings by the chart as the manual installs it. On
// Leases, it must get a TTL that suits them.
func TestExampleManifests(t *testing.T) {
	c := installed(t, minimal())
	guide, err := os.ReadFile("../../docs/deploy/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	ttl := regexp.MustCompile(`store.type=kubernetes,locks.ttl=(\w+)`).FindSubmatch(guide)
	if ttl == nil {
		t.Fatal("the guide installs the chart for Leases without a TTL")
	}
	onLeases := installed(t, leases().with("locks.ttl", string(ttl[1])))

	paths, err := filepath.Glob("../../examples/kubernetes/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("manifests = %v, error = %v; want at least one manifest", paths, err)
	}

	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}

			objects := decode(t, string(data))
			var app corev1.Pod
			for _, object := range objects {
				if template := templateOf(object); template != nil {
					app.ObjectMeta = template.ObjectMeta
					app.Spec = template.Spec
				}
			}

			result := c.create(t, &app)
			if result.denied != nil || len(result.warnings) > 0 {
				t.Fatalf("denial = %v, warnings = %q; want neither", result.denied, result.warnings)
			}

			mustBeRestricted(t, result.pod)
			switch filepath.Base(path) {
			case "redis.yaml", "etcd.yaml":
				for _, s := range ofType[*corev1.Service](objects) {
					if !labels.SelectorFromSet(s.Spec.Selector).Matches(labels.Set(app.Labels)) {
						t.Errorf("Service selector = %v, want it to match %v", s.Spec.Selector, app.Labels)
					}
				}

			case "without-chart.yaml":
				mustMatchLibrarySidecar(t, app.Spec.InitContainers[0])
				mustHaveLeaseTTL(t, app.Spec.InitContainers[0])
				mustDefineNamespaceFirst(t, app.Spec.InitContainers[0])
				mustLeaveUserToCluster(t, app.Spec)

			case "curl.yaml":
				checkExitSetUp(t, result.pod.Spec, completeExitSetUp())

			case "curl-without-chart.yaml":
				mustMatchLibrarySidecar(t, app.Spec.InitContainers[0])
				mustDefineNamespaceFirst(t, app.Spec.InitContainers[0])
				checkExitSetUp(t, app.Spec, ownExitSetUp())
				mustRunScriptOf(t, "curl.yaml", app.Spec.Containers[0])

			case "cronjob-without-chart.yaml":
				mustHaveLeaseTTL(t, app.Spec.Containers[0])
				mustDefineNamespaceFirst(t, app.Spec.Containers[0])
				mustLeaveUserToCluster(t, app.Spec)

			default:
				if len(result.pod.Spec.InitContainers) == 0 {
					t.Fatal("got no init containers, want the sidecar")
				}
				mustHaveLeaseTTL(t, onLeases.mustAdmit(t, &app).Spec.InitContainers[0])
			}
		})
	}
}

// mustRunScriptOf checks that the tests of another example also cover a container's script.
func mustRunScriptOf(t *testing.T, example string, c corev1.Container) {
	t.Helper()
	data, err := os.ReadFile("../../examples/kubernetes/" + example)
	if err != nil {
		t.Fatal(err)
	}
	original := templateOf(decode(t, string(data))[0]).Spec.Containers[0]
	if diff := cmp.Diff(original.Command, c.Command); diff != "" {
		t.Errorf("(-%s +manifest):\n%s", example, diff)
	}
}

// mustMatchLibrarySidecar compares what decides when a sidecar starts and how it stops.
func mustMatchLibrarySidecar(t *testing.T, sidecar corev1.Container) {
	t.Helper()
	lifecycle := func(c corev1.Container) []any {
		return []any{c.Name, c.RestartPolicy, c.StartupProbe, c.Resources, exampleSetting(c, "SHUTDOWN_MODE")}
	}
	library := libraryPod(t, minimal()).Spec.InitContainers[0]
	if diff := cmp.Diff(lifecycle(library), lifecycle(sidecar)); diff != "" {
		t.Errorf("(-library +manifest):\n%s", diff)
	}
}

// mustHaveLeaseTTL checks that a container follows the advice of the Kubernetes store's page.
func mustHaveLeaseTTL(t *testing.T, c corev1.Container) {
	t.Helper()
	page, err := os.ReadFile("../../docs/deploy/stores/leases.md")
	if err != nil {
		t.Fatal(err)
	}
	advice := regexp.MustCompile(`LOCKSIDECAR_DEFAULT_TTL=(\w+)`).FindSubmatch(page)
	if advice == nil {
		t.Fatal("the store's page advises no TTL")
	}
	if got, want := exampleSetting(c, "DEFAULT_TTL"), string(advice[1]); got != want {
		t.Errorf("TTL = %q, want %q, so that a pause of the control plane loses no lock", got, want)
	}
}

// mustDefineNamespaceFirst checks that Kubernetes would expand $(POD_NAMESPACE) in every setting.
func mustDefineNamespaceFirst(t *testing.T, c corev1.Container) {
	t.Helper()
	for _, env := range c.Env {
		if env.Name == "POD_NAMESPACE" {
			return
		}
		if strings.HasPrefix(env.Name, "LOCKSIDECAR_") {
			t.Errorf("%s precedes POD_NAMESPACE, so it cannot refer to it", env.Name)
		}
	}
}

// mustLeaveUserToCluster checks that OpenShift can assign the pod's user and groups, and that
// other clusters still start it. With runAsNonRoot, they need an image whose USER is a number.
func mustLeaveUserToCluster(t *testing.T, spec corev1.PodSpec) {
	t.Helper()
	if pod := spec.SecurityContext; pod.RunAsUser != nil || pod.RunAsGroup != nil || pod.FSGroup != nil {
		t.Error("the pod sets a user or group ID, want none")
	}

	numericUser := []string{"locksidecar:dev", "gcr.io/distroless/static-debian13:debug-nonroot"}
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		if c.SecurityContext.RunAsUser != nil || c.SecurityContext.RunAsGroup != nil {
			t.Errorf("container %s sets a user or group ID, want none", c.Name)
		}
		if !slices.Contains(numericUser, c.Image) {
			t.Errorf("container %s has the image %s, want one whose USER is known to be a number: %q", c.Name, c.Image, numericUser)
		}
	}
}

// A container that restarts gets a new network namespace, and leaves those that joined it without a network.
func TestComposeNetworkOutlivesWorkerAndSidecar(t *testing.T) {
	for _, file := range []string{"compose.yaml", "compose.postgres.yaml"} {
		data, err := os.ReadFile("../../examples/compose/" + file)
		if err != nil {
			t.Fatal(err)
		}
		var project struct {
			Services map[string]struct {
				NetworkMode string `json:"network_mode"`
			}
		}
		if err := yaml.Unmarshal(data, &project); err != nil {
			t.Fatal(err)
		}

		for _, pair := range []string{"a", "b"} {
			worker := project.Services["worker-"+pair].NetworkMode
			sidecar := project.Services["sidecar-"+pair].NetworkMode
			owner, exists := project.Services[strings.TrimPrefix(worker, "service:")]
			if sidecar != worker || !exists || owner.NetworkMode != "" {
				t.Errorf("%s: worker-%s has the network %q and its sidecar %q, want that of one third service", file, pair, worker, sidecar)
			}
		}
	}
}

func exampleSetting(c corev1.Container, name string) string {
	for _, env := range c.Env {
		if env.Name == "LOCKSIDECAR_"+name {
			return env.Value
		}
	}
	return ""
}
