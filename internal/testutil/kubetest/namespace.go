package kubetest

import (
	"crypto/rand"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Account is the name of the service account in each Namespace.
const Account = "app"

// Verbs are the permissions on Leases that the store needs.
var Verbs = []string{"get", "list", "watch", "create", "update", "patch", "delete"}

// Namespace is a namespace with a service account that can use only its Leases.
type Namespace struct {
	Name           string
	CredentialsDir string // has the files token, ca.crt and namespace, as in a pod

	t      testing.TB
	server *Server
	secret string // the token is valid while this Secret exists
}

// NewNamespace creates a namespace whose service account is allowed all [Verbs].
func (s *Server) NewNamespace(t testing.TB) *Namespace {
	t.Helper()

	n := &Namespace{Name: randomName(), CredentialsDir: t.TempDir(), t: t, server: s}
	n.create("/api/v1/namespaces", Object{"metadata": Object{"name": n.Name}})
	n.create(n.corePath("serviceaccounts"), Object{"metadata": Object{"name": Account}})
	n.create(n.rbacPath("roles"), Object{"metadata": Object{"name": Account}})
	n.create(n.rbacPath("rolebindings"), Object{
		"metadata": Object{"name": Account},
		"roleRef":  Object{"kind": "Role", "name": Account},
		"subjects": []Object{{"kind": "ServiceAccount", "name": Account, "namespace": n.Name}},
	})
	n.Allow(Verbs...)

	writeFile(t, filepath.Join(n.CredentialsDir, "ca.crt"), string(s.ca.CertPEM))
	writeFile(t, filepath.Join(n.CredentialsDir, "namespace"), n.Name)
	n.issueToken()
	return n
}

// Env returns the settings of a sidecar that uses the namespace. The URL is that of the
// server or of a proxy.
func (n *Namespace) Env(url string) []string {
	return []string{
		"LOCKSIDECAR_STORE=kubernetes",
		"LOCKSIDECAR_KUBERNETES_SERVER=" + url,
		"LOCKSIDECAR_KUBERNETES_CREDENTIALS_DIR=" + n.CredentialsDir,
	}
}

// Leases returns the path of the namespace's Leases, for [Server.Do].
func (n *Namespace) Leases() string {
	return "/apis/coordination.k8s.io/v1/namespaces/" + n.Name + "/leases"
}

// Allow replaces the account's permissions, and waits until they are in effect.
func (n *Namespace) Allow(verbs ...string) {
	n.t.Helper()

	var rules []Object
	if len(verbs) > 0 {
		rules = []Object{{"apiGroups": []string{"coordination.k8s.io"}, "resources": []string{"leases"}, "verbs": verbs}}
	}
	n.server.Must(n.t, http.MethodPatch, n.rbacPath("roles/"+Account), Object{"rules": rules}, nil)

	for _, verb := range Verbs {
		inEffect := func() bool { return n.isAllowed(verb) == slices.Contains(verbs, verb) }
		if !verify.Poll(patience, 10*time.Millisecond, inEffect) {
			n.t.Fatalf("the change of the permission to %s did not take effect", verb)
		}
	}
}

// AllowOnly restricts all verbs but create and list to one Lease, as client-go's users do.
func (n *Namespace) AllowOnly(lease string) {
	n.t.Helper()

	rule := func(verbs ...string) Object {
		return Object{"apiGroups": []string{"coordination.k8s.io"}, "resources": []string{"leases"}, "verbs": verbs}
	}
	named := rule(Verbs...)
	named["resourceNames"] = []string{lease}
	n.server.Must(n.t, http.MethodPatch, n.rbacPath("roles/"+Account), Object{"rules": []Object{rule("create", "list"), named}}, nil)

	if !verify.Poll(patience, 10*time.Millisecond, func() bool { return !n.isAllowed("get") }) {
		n.t.Fatal("the change of the permissions did not take effect")
	}
}

func (n *Namespace) isAllowed(verb string) bool {
	n.t.Helper()

	var review struct{ Status struct{ Allowed bool } }
	n.server.Must(n.t, http.MethodPost, "/apis/authorization.k8s.io/v1/subjectaccessreviews", Object{"spec": Object{
		"user":               "system:serviceaccount:" + n.Name + ":" + Account,
		"resourceAttributes": Object{"namespace": n.Name, "group": "coordination.k8s.io", "resource": "leases", "verb": verb},
	}}, &review)
	return review.Status.Allowed
}

// RotateToken writes a new token and revokes the previous one. The server caches a
// successful authentication, so it can accept the previous token for another 10 s.
func (n *Namespace) RotateToken() {
	n.t.Helper()

	previous := n.secret
	n.issueToken()
	n.server.Must(n.t, http.MethodDelete, n.corePath("secrets/"+previous), nil, nil)
}

func (n *Namespace) issueToken() {
	n.t.Helper()

	n.secret = randomName()
	n.create(n.corePath("secrets"), Object{"metadata": Object{"name": n.secret}})

	var issued struct{ Status struct{ Token string } }
	n.server.Must(n.t, http.MethodPost, n.corePath("serviceaccounts/"+Account+"/token"), Object{"spec": Object{
		"boundObjectRef": Object{"apiVersion": "v1", "kind": "Secret", "name": n.secret},
	}}, &issued)
	writeFile(n.t, filepath.Join(n.CredentialsDir, "token"), issued.Status.Token)
}

// Wipe deletes all Leases.
func (n *Namespace) Wipe() {
	n.t.Helper()
	n.server.Must(n.t, http.MethodDelete, n.Leases(), nil, nil)
}

func (n *Namespace) create(path string, object Object) {
	n.t.Helper()
	n.server.Must(n.t, http.MethodPost, path, object, nil)
}

func (n *Namespace) corePath(resource string) string {
	return "/api/v1/namespaces/" + n.Name + "/" + resource
}

func (n *Namespace) rbacPath(resource string) string {
	return "/apis/rbac.authorization.k8s.io/v1/namespaces/" + n.Name + "/" + resource
}

func randomName() string { return "test-" + strings.ToLower(rand.Text()[:10]) }
