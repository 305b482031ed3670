package lease

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/kubernetes"
	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
)

const (
	// pod is the name of both the sidecars and the candidates, as during a migration.
	pod = "operator-0"

	key      = "leader.example.com"
	patience = time.Minute
)

var (
	// impatient takes a Lease as early as client-go can.
	impatient = Timing{LeaseDuration: 2 * time.Second, RenewDeadline: time.Second, RetryPeriod: 200 * time.Millisecond}

	// steady keeps a Lease on a busy machine.
	steady = Timing{LeaseDuration: 8 * time.Second, RenewDeadline: 7 * time.Second, RetryPeriod: 200 * time.Millisecond}
)

func TestSharingALeaseWithClientGo(t *testing.T) {
	server := kubetest.Start(t)
	for name, run := range map[string]func(*test){
		"an exclusive lock excludes client-go":      func(t *test) { sidecarExcludesClientGo(t, store.Exclusive) },
		"a shared lock excludes client-go":          func(t *test) { sidecarExcludesClientGo(t, store.Shared) },
		"a minimum hold excludes client-go":         minimumHoldExcludesClientGo,
		"client-go follows a dead sidecar":          clientGoFollowsADeadSidecar,
		"a sidecar follows a leader that resigns":   func(t *test) { clientGoExcludesSidecar(t, true) },
		"a sidecar follows a leader that dies":      func(t *test) { clientGoExcludesSidecar(t, false) },
		"sidecars and client-go take turns cleanly": takeTurns,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(&test{T: t, server: server, namespace: server.NewNamespace(t)})
		})
	}
}

func sidecarExcludesClientGo(t *test, limit store.Limit) {
	const ttl = 6 * time.Second
	sidecar := t.startSidecar()
	grant, _, err := sidecar.Acquire(t.Context(), locker.Request{Key: key, TTL: ttl, Limit: limit, Renew: true})
	t.check(err)
	sidecar.Delivered(grant.ID)

	campaign := t.startCandidate(pod, impatient, true)
	select {
	case <-campaign.Elected:
		t.Fatal("client-go leads while the sidecar holds the lock")
	case <-time.After(ttl + 3*time.Second):
	}

	t.check(recordtest.Unlock(sidecar, grant))
	t.await(campaign.Elected, "client-go to lead")
}

func minimumHoldExcludesClientGo(t *test) {
	const minHold = 6 * time.Second
	claim := t.hold(time.Minute)
	start := time.Now()
	_, err := claim.Release(t.Context(), minHold)
	t.check(err)

	t.await(t.startCandidate(pod, impatient, true).Elected, "client-go to lead")
	if took := time.Since(start); took < minHold {
		t.Errorf("client-go leads after %v, want at least the minimum hold of %v", took, minHold)
	}
}

func clientGoFollowsADeadSidecar(t *test) {
	const ttl = 6 * time.Second
	start := time.Now()
	claim := t.hold(ttl)

	t.await(t.startCandidate(pod, steady, true).Elected, "client-go to lead")
	if took := time.Since(start); took < ttl {
		t.Errorf("client-go leads after %v, want at least the TTL of %v", took, ttl)
	}
	if err := claim.Renew(t.Context(), store.Renewal{TTL: ttl}); !store.IsLoss(err) {
		t.Errorf("Renew = %v, want a loss", err)
	}
}

func clientGoExcludesSidecar(t *test, resigns bool) {
	campaign := t.startCandidate(pod, steady, resigns)
	t.await(campaign.Elected, "client-go to lead")

	sidecar := t.startSidecar()
	granted := make(chan error, 1)
	go func() {
		_, err := recordtest.Lock(t.Context(), sidecar, key, time.Minute, patience)
		granted <- err
	}()
	select {
	case err := <-granted:
		t.Fatalf("the sidecar's wait ended with %v while client-go leads", err)
	case <-campaign.Ended:
		t.Fatal("client-go lost the Lease to a waiting sidecar")
	case <-time.After(steady.LeaseDuration + 2*time.Second):
	}

	campaign.Stop()
	stopped := time.Now()
	t.check(<-granted)
	if took := time.Since(stopped); !resigns && took < steady.LeaseDuration/2 {
		t.Errorf("granted %v after the leader died, want about %v", took, steady.LeaseDuration)
	}
}

func takeTurns(t *test) {
	const turns = 5
	var holders atomic.Int32
	work := func() {
		if holders.Add(1) > 1 {
			t.Error("two holders")
		}
		time.Sleep(50 * time.Millisecond)
		holders.Add(-1)
	}

	var all sync.WaitGroup
	defer all.Wait()
	for _, identity := range []string{"operator-0", "operator-1"} {
		sidecar := t.startSidecar()
		all.Go(func() {
			for range turns {
				grant, err := recordtest.Lock(t.Context(), sidecar, key, time.Minute, patience)
				if err != nil {
					t.Errorf("Lock = %v, want nil", err)
					return
				}
				work()
				_ = recordtest.Unlock(sidecar, grant) // the sidecar retries after a failure
			}
		})

		candidate := t.candidate(identity, steady, true)
		all.Go(func() {
			for range turns {
				campaign := candidate.Start()
				select {
				case <-campaign.Elected:
					work()
				case <-time.After(patience):
					t.Error("timed out waiting for client-go to lead")
				}
				campaign.Stop()
			}
		})
	}
}

// test is a case with its own namespace on the shared server.
type test struct {
	*testing.T
	server    *kubetest.Server
	namespace *kubetest.Namespace
}

func (t *test) check(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t *test) await(done <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(patience):
		t.Fatalf("timed out waiting for %s", what)
	}
}

// openStore returns a store without a key prefix, so that the key is the name of the Lease.
func (t *test) openStore() store.Store {
	config := t.namespace.StoreConfig(t.server.URL, pod)
	config.KeyPrefix = ""
	s, err := kubernetes.Open(config)
	t.check(err)
	t.Cleanup(s.Close)
	return s
}

func (t *test) startSidecar() *locker.Locker { return recordtest.Sidecar(t, t.openStore()) }

// hold acquires the lock, and does not renew it.
func (t *test) hold(ttl time.Duration) store.Claim {
	t.Helper()
	claim := t.openStore().Claim(store.ClaimSpec{Key: key, TTL: ttl})
	if result, err := claim.Acquire(t.Context(), 0); err != nil || result.Fence == 0 {
		t.Fatalf("Acquire = %+v, %v; want a grant", result, err)
	}
	return claim
}

func (t *test) candidate(identity string, timing Timing, releases bool) Candidate {
	client, err := NewClient(t.server.URL, t.namespace.CredentialsDir)
	t.check(err)
	return Candidate{Client: client, Namespace: t.namespace.Name, Name: key, Identity: identity, Timing: timing, Releases: releases}
}

func (t *test) startCandidate(identity string, timing Timing, releases bool) *Campaign {
	campaign := t.candidate(identity, timing, releases).Start()
	t.Cleanup(campaign.Stop)
	return campaign
}
