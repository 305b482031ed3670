package charttest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// application builds a Deployment and its RoleBinding with a kustomization for Leases.
func application(t *testing.T, name, serviceAccount, kustomization string) []runtime.Object {
	t.Helper()
	deployment := workloads(pod(t, "spec: {serviceAccountName: "+serviceAccount+"}"))[0]
	deployment.(metav1.Object).SetName(name)
	return kustomize(t, map[string]string{
		"deployment.yaml":    manifest(t, deployment, true, false),
		"rolebinding.yaml":   strings.Replace(documented(t, "kind: RoleBinding"), "name: default", "name: "+serviceAccount, 1),
		"kustomization.yaml": strings.ReplaceAll(kustomization, "orders-locks", name+"-locks"),
	})
}

// commonObjects returns the kinds and names that are in both lists.
func commonObjects(a, b []runtime.Object) (common []string) {
	id := func(o runtime.Object) string { return kindOf(o).Kind + "/" + o.(metav1.Object).GetName() }
	for _, object := range a {
		if slices.ContainsFunc(b, func(other runtime.Object) bool { return id(other) == id(object) }) {
			common = append(common, id(object))
		}
	}
	return common
}

// Applying or deleting one application must not change the other's objects.
func TestDocumentedApplicationsAreIndependent(t *testing.T) {
	t.Parallel()
	orders := application(t, "orders", "default", withLeasePolicy(t))
	billing := application(t, "billing", "default", withLeasePolicy(t))

	if common := commonObjects(orders, billing); len(common) > 0 {
		t.Errorf("both applications have %v, want nothing in common", common)
	}
	if diff := cmp.Diff(map[string][]string{"shop": {"default"}}, boundSubjects(billing)); diff != "" {
		t.Errorf("permissions (-want +got):\n%s", diff)
	}
}

// Without the patch, each application names its RoleBinding locksidecar.
func TestApplicationsWithoutPatchKeepTheirPermissions(t *testing.T) {
	t.Parallel()
	kustomization, _, _ := strings.Cut(documented(t, "kubernetes-store"), "patches:")
	orders := application(t, "orders", "orders", kustomization)
	billing := application(t, "billing", "billing", kustomization)

	// A RoleBinding that is already in the cluster refers to this Role.
	common := commonObjects(orders, billing)
	if !slices.Contains(common, "Role/locksidecar") || strings.Contains(fmt.Sprint(common), "RoleBinding/") {
		t.Errorf("both applications have %v, want the Role locksidecar and no RoleBinding", common)
	}
	if got, want := ofType[*rbacv1.RoleBinding](orders)[0].Name, "locksidecar-orders"; got != want {
		t.Errorf("name of the RoleBinding = %s, want %s", got, want)
	}
	if diff := cmp.Diff(map[string][]string{"shop": {"orders"}}, boundSubjects(orders)); diff != "" {
		t.Errorf("permissions (-want +got):\n%s", diff)
	}
}

// A base can leave the accounts to its overlays, which still refer to the RoleBinding as locksidecar.
func TestOverlayNamesTheAccounts(t *testing.T) {
	t.Parallel()
	binding := documented(t, "kind: RoleBinding")
	withoutSubjects, _, _ := strings.Cut(binding, "subjects:")
	for _, subjects := range []string{"", "subjects: []", "subjects: [{kind: ServiceAccount, name: other}]"} {
		built := kustomize(t, map[string]string{
			"base/binding.yaml":       withoutSubjects + subjects,
			"base/kustomization.yaml": "{resources: [binding.yaml], components: [../locksidecar, ../locksidecar/kubernetes-store]}",
			"accounts.yaml":           binding,
			"kustomization.yaml":      "{namespace: shop, resources: [base], patches: [{path: accounts.yaml}]}",
		})
		if diff := cmp.Diff(map[string][]string{"shop": {"default"}}, boundSubjects(built)); diff != "" {
			t.Errorf("permissions for a base with %q (-want +got):\n%s", subjects, diff)
		}
	}
}

func TestComponentLeavesOtherRoleBindings(t *testing.T) {
	t.Parallel()
	binding := strings.Replace(documented(t, "kind: RoleBinding"), "{name: locksidecar}", "{name: locksidecar-own}", 1)
	built := kustomize(t, map[string]string{
		"binding.yaml":       binding,
		"kustomization.yaml": "{resources: [binding.yaml], components: [locksidecar, locksidecar/kubernetes-store]}",
	})
	if want := decode(t, binding)[0]; !containsEqual(built, want) {
		t.Errorf("got %v, want them to include %v", built, want)
	}
}

func TestMoveFromComponentToChart(t *testing.T) {
	t.Parallel()
	old := ofType[*appsv1.Deployment](application(t, "app", "default", documented(t, "kubernetes-store")))[0]
	var asDocumented values
	if err := yaml.Unmarshal([]byte(documented(t, "leaseNamespace")), &asDocumented); err != nil {
		t.Fatal(err)
	}

	t.Run("the documented values keep the Leases in place", func(t *testing.T) {
		sidecar := installed(t, asDocumented).create(t, pod(t, "")).pod.Spec.InitContainers[0]
		if got, want := leaseNamespace(sidecar, "shop"), leaseNamespace(old.Spec.Template.Spec.InitContainers[0], "shop"); got != want {
			t.Errorf("the chart keeps its Leases in %s, want %s", got, want)
		}
	})

	for place, v := range map[string]values{
		"Leases in the namespace shop, with the key prefix 'lock:'":        asDocumented,
		"Leases in the namespace lock-system, with the key prefix 'lock:'": leases(),
		"Redis at redis.redis.svc:6379, with the key prefix 'shop:'":       minimal().with("locks.keyPrefix", "$(POD_NAMESPACE):"),
		"the PostgreSQL database of the Secret database":                   postgres(),
	} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			c := installed(t, v)
			own := workloads(pod(t, "spec: {initContainers: [{name: locksidecar, restartPolicy: Always}]}"))
			without := workloads(pod(t, "metadata: {labels: {}}"))
			for i, injected := range workloads(pod(t, "")) {
				c.update(t, own[i], injected).checkWarning(t, place)
				c.update(t, injected, own[i]).checkWarning(t, place)
				c.update(t, own[i], own[i]).checkWarning(t, "")
				c.update(t, without[i], own[i]).checkWarning(t, "")
			}
			c.update(t, old, workloads(pod(t, ""))[0]).checkWarning(t, place)
		})
	}
}

// The plain manifest has no label, and a key prefix of its own.
func TestMoveBetweenOwnSidecarAndChart(t *testing.T) {
	t.Parallel()
	const (
		sidecar = "spec: {initContainers: [{name: locksidecar, restartPolicy: Always}]}"
		place   = "Leases in the namespace shop, with the key prefix 'my-app:'"
	)
	c := installed(t, ownLeases())
	plain := workloads(pod(t, "{metadata: {labels: {}}, "+sidecar+"}"))
	labelled := workloads(pod(t, sidecar))
	without := workloads(pod(t, "metadata: {labels: {}}"))

	for i, injected := range workloads(pod(t, "", "key-prefix", "my-app:")) {
		for _, own := range []runtime.Object{plain[i], labelled[i]} {
			c.update(t, own, injected).checkWarning(t, place)
			c.update(t, injected, own).checkWarning(t, place)
			c.update(t, own, plain[i]).checkWarning(t, "")
		}
		c.update(t, injected, without[i]).checkWarning(t, "")
	}
}
