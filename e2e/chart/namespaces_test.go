package charttest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

const notesFile = "locksidecar/templates/NOTES.txt"

// ownLeases returns values that keep each pod's Leases in its own namespace. All accounts
// of shop may use locks, and one account of orders.
func ownLeases() values {
	return leases().with("store.kubernetes.serviceAccounts", []any{"orders/worker"}).
		with("store.kubernetes.leaseNamespace", "$(POD_NAMESPACE)")
}

// leaseNamespace returns the namespace of the Leases, as the kubelet expands it for a pod in podNamespace.
func leaseNamespace(sidecar corev1.Container, podNamespace string) string {
	expand := strings.NewReplacer()
	for _, e := range sidecar.Env {
		switch e.Name {
		case "POD_NAMESPACE":
			expand = strings.NewReplacer("$(POD_NAMESPACE)", podNamespace)
		case "LOCKSIDECAR_KUBERNETES_NAMESPACE":
			return expand.Replace(e.Value)
		}
	}
	return podNamespace
}

// boundSubjects returns the names of the subjects that have a Role for Leases, by namespace.
func boundSubjects(objects []runtime.Object) map[string][]string {
	names := map[string][]string{}
	for _, binding := range ofType[*rbacv1.RoleBinding](objects) {
		for _, role := range ofType[*rbacv1.Role](objects) {
			if role.Namespace != binding.Namespace || role.Name != binding.RoleRef.Name || !cmp.Equal(role.Rules, leaseRules) {
				continue
			}
			for _, subject := range binding.Subjects {
				names[role.Namespace] = append(names[role.Namespace], subject.Name)
			}
		}
	}
	return names
}

func TestLeasesPerNamespace(t *testing.T) {
	t.Parallel()
	objects := install(t, chartDir, ownLeases())
	c := newCluster(t, objects)

	t.Run("each pod uses its own namespace", func(t *testing.T) {
		pods := append(ofType[*corev1.Pod](objects), // those of helm test
			pod(t, "metadata: {namespace: shop}"),
			pod(t, "{metadata: {namespace: orders}, spec: {serviceAccountName: worker}}", "store", "default"))
		for _, p := range pods {
			result := c.create(t, p)
			result.checkWarning(t, "")
			sidecar := append(result.pod.Spec.InitContainers, result.pod.Spec.Containers...)[0]
			if got := leaseNamespace(sidecar, p.Namespace); got != p.Namespace {
				t.Errorf("a pod in %s keeps its Leases in %s, want its own namespace", p.Namespace, got)
			}
		}
	})

	t.Run("no account has permissions in another namespace", func(t *testing.T) {
		want := map[string][]string{"shop": {"system:serviceaccounts:shop"}, "orders": {"worker"}}
		library := install(t, "testdata/app", values{"locksidecar": map[string]any(ownLeases())})
		if diff := cmp.Diff(want, boundSubjects(library)); diff != "" {
			t.Errorf("library chart (-want +got):\n%s", diff)
		}

		want["lock-system"] = []string{"locksidecar-test"}
		if diff := cmp.Diff(want, boundSubjects(objects)); diff != "" {
			t.Errorf("chart (-want +got):\n%s", diff)
		}
	})

	t.Run("an account without permission gets a warning", func(t *testing.T) {
		c.create(t, pod(t, "metadata: {namespace: without-curl}")).checkWarning(t, "may not create Leases in the namespace without-curl,")
	})

	t.Run("other programs keep their leader election", func(t *testing.T) {
		c.checkLeaseAccess(t, account("shop", "controller"), lease("shop", "controller", false), true)
		c.checkLeaseAccess(t, account("orders", "controller"), lease("orders", "controller", false), true)
	})

	t.Run("a named account may change only locks", func(t *testing.T) {
		c.checkLeaseAccess(t, account("orders", "worker"), lease("orders", "lock-report", true), true)
		c.checkLeaseAccess(t, account("orders", "worker"), lease("orders", "controller", false), false)
	})
}

func TestNotesWarnAboutSharedLeases(t *testing.T) {
	t.Parallel()
	two := func() values { return leases().with("store.kubernetes.namespaces", []any{"staging", "production"}) }
	for name, tt := range map[string]struct {
		v    values
		want string // empty for no warning
	}{
		"two namespaces":           {two(), "WARNING: the namespaces production, staging share their locks"},
		"a namespace and accounts": {ciValues(t)["kubernetes"], "WARNING: the namespaces orders, shop share their locks"},
		"a named store":            {minimal().with("stores.jobs", two()["store"]), "--set 'stores.jobs.kubernetes.leaseNamespace=$(POD_NAMESPACE)'"},
		"one namespace":            {leases().with("store.kubernetes.serviceAccounts", []any{"shop/web"}), ""},
		"Leases per namespace":     {two().with("store.kubernetes.leaseNamespace", "$(POD_NAMESPACE)"), ""},
		"a prefix per namespace":   {two().with("locks.keyPrefix", "lock:$(POD_NAMESPACE):"), ""},
		"shared on purpose":        {two().with("store.kubernetes.leaseNamespace", "lock-system"), ""},
	} {
		notes := helmTemplate(t, loadChart(t, chartDir), tt.v)[notesFile]
		if !strings.Contains(notes, tt.want) || strings.Contains(notes, "WARNING") != (tt.want != "") {
			t.Errorf("%s: got notes\n%s\nwant the warning %q", name, notes, tt.want)
		}
	}
}

func TestNotesNameTheStoresThatNamespacesShare(t *testing.T) {
	t.Parallel()
	for want, v := range map[string]values{
		"Each namespace has its own locks.\n":                          ownLeases(),
		"Each namespace has its own locks, except in the store orders": ownLeases().with("stores.orders.addresses", []any{"redis:6379"}),
		"Locks are shared across namespaces":                           leases(),
	} {
		if notes := helmTemplate(t, loadChart(t, chartDir), v)[notesFile]; !strings.Contains(notes, want) {
			t.Errorf("got notes\n%s\nwant %q", notes, want)
		}
	}
}

func TestUpgradeMovesNoLease(t *testing.T) {
	t.Parallel()
	const storeID = "default-eb36fb49" // running pods have this label
	objects := install(t, chartDir, ciValues(t)["kubernetes"])

	injected := newCluster(t, objects).create(t, pod(t, "")).pod
	sidecar := injected.Spec.InitContainers[0]
	got := []string{leaseNamespace(sidecar, "shop"), env(sidecar)["KEY_PREFIX"], injected.Labels["locksidecar.io/store"]}
	if diff := cmp.Diff([]string{"lock-system", "lock:", storeID}, got); diff != "" {
		t.Errorf("a new pod's Lease namespace, key prefix and store (-want +got):\n%s", diff)
	}

	// Helm would delete a renamed resource, and running pods need their permissions throughout.
	want := map[string][]string{"lock-system": {"system:serviceaccounts:shop", "worker", "locksidecar-test"}}
	if diff := cmp.Diff(want, boundSubjects(objects)); diff != "" {
		t.Errorf("permissions (-want +got):\n%s", diff)
	}
	if got := ofType[*rbacv1.RoleBinding](objects)[0]; got.Name != "locksidecar-leases" || got.RoleRef.Name != "locksidecar-leases" {
		t.Errorf("RoleBinding %s refers to the Role %s, want locksidecar-leases for both", got.Name, got.RoleRef.Name)
	}
	if got := ofType[*admissionv1.MutatingAdmissionPolicy](objects)[0].Labels["locksidecar.io/store"]; got != storeID {
		t.Errorf("the policy's store = %s, want %s, or the notes report a move", got, storeID)
	}
}
