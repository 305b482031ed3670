package kubernetes

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/kubernetes"
	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	longTTL  = 10 * time.Minute // never expires during a test
	patience = time.Minute

	recordAnnotation = "locksidecar.io/record"
)

type object = kubetest.Object

// test is a case with its own namespace on the shared server.
type test struct {
	*testing.T
	server    *kubetest.Server
	namespace *kubetest.Namespace
}

func newTest(t *testing.T, server *kubetest.Server) *test {
	return &test{T: t, server: server, namespace: server.NewNamespace(t)}
}

// run starts a parallel case in a new namespace.
func (t *test) run(name string, body func(*test)) {
	t.Run(name, func(sub *testing.T) {
		sub.Parallel()
		body(newTest(sub, t.server))
	})
}

// process describes a simulated sidecar. The zero value has the default settings.
type process struct {
	proxy     *kubetest.Proxy
	keyPrefix *string
	nodeClock time.Duration // the error of its wall clock
	unlimited bool
}

func (t *test) configure(p process) record.Config {
	t.Helper()

	c := t.namespace.StoreConfig(t.server.URL, storetest.Pod)
	if p.proxy != nil {
		c.Server = p.proxy.URL
	}
	if p.keyPrefix != nil {
		c.KeyPrefix = *p.keyPrefix
	}
	engine, err := kubernetes.Configure(c)
	t.check(err)

	engine.Wall = func() time.Time { return time.Now().Add(p.nodeClock) }
	if p.unlimited {
		engine.Limits = record.Limits{}
	}
	return engine
}

func (t *test) open(p process) *record.Store {
	t.Helper()
	s := record.New(t.configure(p))
	t.Cleanup(s.Close)
	return s
}

func (t *test) check(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// context returns the context for one request.
func (t *test) context() context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// acquire returns the claim, and its fencing token or 0.
func (t *test) acquire(s store.Store, spec store.ClaimSpec) (store.Claim, store.Fence) {
	t.Helper()
	if spec.TTL == 0 {
		spec.TTL = longTTL
	}
	claim := s.Claim(spec)
	result, err := claim.Acquire(t.context(), 0)
	if err != nil {
		t.Fatalf("Acquire(%s) = %v, want nil", spec.Key, err)
	}
	return claim, result.Fence
}

func (t *test) hold(s store.Store, spec store.ClaimSpec) store.Claim {
	t.Helper()
	claim, fence := t.acquire(s, spec)
	if fence == 0 {
		t.Fatalf("Acquire(%s) was refused, want a grant", spec.Key)
	}
	return claim
}

func (t *test) isGranted(s store.Store, key store.Key) bool {
	t.Helper()
	_, fence := t.acquire(s, store.ClaimSpec{Key: key})
	return fence > 0
}

// acquireError returns the error of a new claim.
func (t *test) acquireError(s store.Store, spec store.ClaimSpec) error {
	spec.TTL = longTTL
	_, err := s.Claim(spec).Acquire(t.context(), 0)
	return err
}

func (t *test) renew(c store.Claim) error { return c.Renew(t.context(), store.Renewal{TTL: longTTL}) }

func (t *test) release(c store.Claim, minHold time.Duration) {
	t.Helper()
	_, err := c.Release(t.context(), minHold)
	t.check(err)
}

// wantRefusal checks that a request had no effect, and that clients are told all the texts.
func (t *test) wantRefusal(err error, texts ...string) {
	t.Helper()
	public, ok := errors.AsType[store.PublicError](err)
	if !ok || !store.IsCertain(err) {
		t.Fatalf("error = %v, want a certain refusal with a message for clients", err)
	}
	for _, text := range texts {
		if !strings.Contains(public.PublicMessage(), text) {
			t.Errorf("message = %q, want it to contain %q", public.PublicMessage(), text)
		}
	}
}

// eventually polls slowly, because each condition sends requests to the API server.
func (t *test) eventually(what string, condition func() bool) {
	t.Helper()
	if !verify.Poll(patience, 100*time.Millisecond, condition) {
		t.Fatalf("timed out waiting for %s", what)
	}
}

// lease is the part of a Lease that the tests read.
type lease struct {
	Metadata struct {
		Name                string
		Labels, Annotations map[string]string
		Finalizers          []string
	}
	Spec struct{ HolderIdentity string }
}

func (t *test) leasePath(name string) string { return t.namespace.Leases() + "/" + name }

func (t *test) lease(name string) (l lease) {
	t.Helper()
	t.server.Must(t, http.MethodGet, t.leasePath(name), nil, &l)
	return l
}

func (t *test) leaseNames() (names []string) {
	t.Helper()
	var list struct{ Items []lease }
	t.server.Must(t, http.MethodGet, t.namespace.Leases(), nil, &list)
	for _, l := range list.Items {
		names = append(names, l.Metadata.Name)
	}
	return names
}

// edit changes a Lease as kubectl patch would.
func (t *test) edit(name string, patch object) {
	t.Helper()
	t.server.Must(t, http.MethodPatch, t.leasePath(name), patch, nil)
}

func annotation(name string, value any) object {
	return object{"metadata": object{"annotations": object{name: value}}}
}

// put writes a Lease's spec as another program would, without a duration if ttl is 0.
func (t *test) put(name, identity string, ttl time.Duration) {
	t.Helper()

	spec := object{
		"holderIdentity":       identity,
		"renewTime":            time.Now().UTC().Format("2006-01-02T15:04:05.000000Z"),
		"leaseDurationSeconds": nil,
	}
	if ttl > 0 {
		spec["leaseDurationSeconds"] = math.Ceil(ttl.Seconds())
	}

	err := t.server.Do(http.MethodPost, t.namespace.Leases(), object{"metadata": object{"name": name}, "spec": spec}, nil)
	if failure, ok := errors.AsType[*kubetest.StatusError](err); ok && failure.Code == http.StatusConflict {
		t.edit(name, object{"spec": spec})
		return
	}
	t.check(err)
}
