package redis

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/voting"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

const (
	holdersKey = "lock:#holders:{lock:k}"
	permitsKey = "lock:#permits:{lock:k}"
)

// newMember returns a waiting claim for the lock "k".
func newMember(s *Store, limit store.Limit) store.Claim {
	return s.Claim(store.ClaimSpec{Key: "k", TTL: time.Minute, Limit: limit, Waits: true})
}

func join(t testing.TB, s *Store, limit store.Limit) store.Claim {
	t.Helper()
	claim := newMember(s, limit)
	mustAcquire(t, claim)
	return claim
}

func mustBeRefused(t *testing.T, claim store.Claim) store.Claim {
	t.Helper()
	if result, err := claim.Acquire(t.Context(), 0); err != nil || result.Fence != 0 {
		t.Fatalf("Acquire() = %+v, %v, want a refusal", result, err)
	}
	return claim
}

func wantLost(t *testing.T, claim store.Claim, restore store.Fence) {
	t.Helper()
	if err := claim.(voting.Voter).Restore(t.Context(), store.Renewal{TTL: time.Minute}, restore); !store.IsLoss(err) {
		t.Errorf("Renew() = %v, want ErrTaken or ErrGone", err)
	}
}

func wantGrants(t *testing.T, s *Store, want int) []store.Grant {
	t.Helper()
	grants, err := s.Holders(t.Context(), "k")
	if err != nil || len(grants) != want {
		t.Fatalf("Holders() = %d grants, %v, want %d", len(grants), err, want)
	}
	return grants
}

func TestMarkerLastsAsLongAsTheLongestHolder(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	wantTTL := func(want time.Duration) {
		t.Helper()
		if got := server.PTTL("lock:k"); got > want || got < want-testTimeout {
			t.Errorf("TTL of the marker = %v, want %v", got, want)
		}
		for _, key := range server.Keys("*") {
			if server.PTTL(key) == redistest.NoTTL {
				t.Errorf("%s has no TTL, want one", key)
			}
		}
	}

	short := join(t, s, store.Shared)
	long := join(t, s, store.Shared)
	mustRenew(t, long, time.Hour)
	mustRenew(t, long, time.Second)
	mustRenew(t, short, time.Minute)
	wantTTL(time.Hour)

	mustRelease(t, long, 0)
	wantTTL(time.Minute)
	mustRelease(t, short, 0)
	for _, key := range []string{"lock:k", holdersKey, permitsKey} {
		wantExists(t, server, key, false)
	}
}

func TestGroupWithEvictedKey(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)

	for _, evicted := range []string{"lock:k", recordKey, holdersKey, permitsKey} {
		server.Do("FLUSHALL")
		holder := join(t, s, 2)
		join(t, s, 2)
		server.Do("DEL", evicted)

		switch evicted {
		case "lock:k":
			join(t, s, 2)
			wantLost(t, holder, 0)
		case recordKey:
			mustBeRefused(t, newMember(s, 2))
			mustRenew(t, holder, time.Minute)
			wantExists(t, server, recordKey, true)
		default:
			waiter := mustBeRefused(t, newMember(s, store.Shared))
			wantLost(t, holder, 0)

			marker := wantGrants(t, s, 1)[0].Token
			mustRelease(t, s.Claim(store.ClaimSpec{Key: "k", Token: marker}), 0) // as break --dead does
			mustAcquire(t, waiter)
		}
	}
}

func TestLateRequestsOfEndedHolders(t *testing.T) {
	t.Parallel()
	s := open(t, Config{}, redistest.Start(t))
	claims := []store.Claim{join(t, s, 3), join(t, s, 3), join(t, s, 3)}
	for _, claim := range slices.Concat(claims, claims) {
		mustRelease(t, claim, 0)
	}

	broken := join(t, s, 3)
	if _, err := s.Break(t.Context(), "k", broken.Token()); err != nil {
		t.Fatal(err)
	}
	for _, claim := range append(claims, broken) {
		mustBeRefused(t, claim)
		wantLost(t, claim, 1)
	}

	tombstone := wantGrants(t, s, 1)[0].Token
	if _, err := s.Break(t.Context(), "k", tombstone); err != nil || wantGrants(t, s, 1)[0].Token != tombstone {
		t.Errorf("Break() of a broken grant = %v, want nil and no change", err)
	}
}

func TestSharedHoldersAreRestored(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	claims := []store.Claim{join(t, s, store.Shared), join(t, s, store.Shared)}
	server.Do("FLUSHALL")

	writer := hold(t, s)
	wantLost(t, claims[0], 1)
	mustRelease(t, writer, 0)

	tomorrow := store.Fence(time.Now().AddDate(0, 0, 1).UnixMicro())
	for i, claim := range claims {
		if err := claim.(voting.Voter).Restore(t.Context(), store.Renewal{TTL: time.Minute}, tomorrow-store.Fence(i)); err != nil {
			t.Fatalf("Renew() = %v, want nil", err)
		}
	}
	join(t, s, store.Shared)
	for i, grant := range wantGrants(t, s, 3) {
		if want := tomorrow + store.Fence(i-1); grant.Fence != want {
			t.Errorf("fence %d = %d, want %d", i, grant.Fence, want)
		}
	}
}

func TestIgnoredPermitDelaysTheQueueOnce(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	dead := open(t, Config{}, server)
	join(t, s, 2)
	leaving := join(t, s, 2)
	offered := mustBeRefused(t, newMember(dead, 2))
	mustBeRefused(t, newMember(dead, 2))
	waiter := mustBeRefused(t, newMember(s, 2))

	mustRelease(t, leaving, 0)
	if got := wantGrants(t, s, 2)[1].ExpiresIn; got > 2*time.Second {
		t.Errorf("the offer expires in %v, want at most 2s", got)
	}
	server.Do("ZADD", holdersKey, 1, offered.Token().Reveal()) // it expires
	mustAcquire(t, waiter)
}

func TestGroupOutOfMemory(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	holder := join(t, s, 2)
	other := join(t, s, 2)
	waiter := mustBeRefused(t, newMember(open(t, Config{}, server), 2))
	server.Do("CONFIG", "SET", "maxmemory", "1")

	mustRenew(t, holder, time.Hour)
	mustRelease(t, holder, 0)
	mustAcquire(t, waiter)
	mustRelease(t, other, 0)
	wantFailure(t, errorOf(newMember(s, 2).Acquire(t.Context(), 0)), store.ReasonWriteRefused, certain)
	wantGrants(t, s, 1)
}

// A server that restarts from an old snapshot knows only some of the holders.
func TestRestartGuardAdmitsNoFurtherHolder(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	before := open(t, Config{}, server)
	join(t, before, 2)
	token := join(t, before, 2).Token()

	s := open(t, Config{RestartGuard: time.Hour}, server)
	holder := s.Claim(store.ClaimSpec{Key: "k", Limit: 2, Token: token})
	waiter := mustBeRefused(t, newMember(s, 2))
	mustRenew(t, holder, time.Minute)
	mustRelease(t, holder, 0)
	wantFailure(t, errorOf(waiter.Acquire(t.Context(), 0)), store.ReasonRecovering, certain)
	wantGrants(t, s, 1)
}

func TestUnreplicatedPermitIsUndone(t *testing.T) {
	t.Parallel()
	proxy := faultproxy.Start(t, redistest.Config{}.StartReplicated(t, 1).Servers[0].Addr())
	s := open(t, Config{MinReplicas: 1, Addrs: []string{proxy.Addr()}})
	join(t, s, 2)

	onCommand(proxy, "WAIT", replyWith(":0\r\n"))
	claim := s.Claim(store.ClaimSpec{Key: "k", TTL: time.Minute, Limit: 2})
	wantFailure(t, errorOf(claim.Acquire(t.Context(), 0)), store.ReasonNotReplicated, certain)
	wantGrants(t, s, 1)
}

func TestLargestGroup(t *testing.T) {
	t.Parallel()
	s := open(t, Config{}, redistest.Start(t))
	spec := store.ClaimSpec{Key: "k", TTL: time.Hour, Limit: store.Shared, Note: strings.Repeat("🔒", 255) + "\x00"}
	for range store.Shared {
		mustAcquire(t, s.Claim(spec))
	}

	mustBeRefused(t, s.Claim(spec))
	if got := wantGrants(t, s, store.Shared.Capacity())[0].Holder.Note; got != spec.Note {
		t.Errorf("note = %q, want %q", got, spec.Note)
	}
}

func TestGroupSurvivesSlotMigration(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterConfig{Replicas: -1}.StartCluster(t)
	enforceACL(t, cluster.Nodes, "single", "cluster")
	s := open(t, withUser(Config{Kind: Cluster}), cluster.Nodes...)

	for _, migrated := range [][]string{nil, {"lock:k"}, {holdersKey}, {permitsKey}, s.claimKeys("k", 2)} {
		staying := join(t, s, 2)
		leaving := join(t, s, 2)
		migration := beginMigration(cluster)
		migration.Keys(migrated...)

		mustRenew(t, staying, time.Hour)
		mustRelease(t, leaving, 0)
		mustRelease(t, leaving, 0)
		wantLost(t, leaving, 0)
		if _, err := newMember(s, 2).Release(t.Context(), 0); !errors.Is(err, store.ErrTaken) {
			t.Errorf("Release() of another claim = %v, want ErrTaken", err)
		}
		migration.End()

		for _, key := range []string{"lock:k", holdersKey, permitsKey} {
			if ttl := cluster.MasterOf(key).PTTL(key); ttl < 59*time.Minute {
				t.Errorf("migrated %q: TTL of %s = %v, want 1h", migrated, key, ttl)
			}
		}
		if got := wantGrants(t, s, 1)[0]; got.Token != staying.Token() || got.ExpiresIn < 59*time.Minute {
			t.Errorf("migrated %q: holder = %+v, want the renewed one", migrated, got)
		}
		mustRelease(t, staying, 0)
	}
}

// A group with waiters and a recent release uses every key that stores data. A script that ran
// during a migration would fail halfway, at the first use of a key that it has deleted.
func TestGroupWithWaitersSurvivesSlotMigration(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterConfig{Replicas: -1}.StartCluster(t)
	s := open(t, Config{Kind: Cluster}, cluster.Nodes...)

	for _, migrated := range [][]string{nil, s.claimKeys("k", store.Shared)} {
		reader := join(t, s, store.Shared)
		mustRelease(t, join(t, s, store.Shared), 0)
		writer := enqueue(t, s)

		migration := beginMigration(cluster)
		migration.Keys(migrated...)
		mustRelease(t, reader, 0)
		migration.End()

		mustAcquire(t, writer)
		mustRelease(t, writer, 0)
	}
}

// If its first waiter changes often, a sidecar never polls. Its other requests must keep
// the remaining waiters in the queue.
func TestDepartingWaiterShowsThatItsProcessIsAlive(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	busy := open(t, Config{}, server)

	for _, departure := range []string{"accepts", "cancels"} {
		server.Do("FLUSHALL")
		holders := []store.Claim{join(t, s, 2), join(t, s, 2)}
		first := mustBeRefused(t, newMember(busy, 2))
		mustBeRefused(t, newMember(busy, 2))
		last := mustBeRefused(t, newMember(s, 2))

		if departure == "accepts" {
			mustRelease(t, holders[0], 0)
		}
		server.Do("HSET", "lock:#seat:{lock:k}", busy.process, 1) // its last poll was long ago
		if departure == "accepts" {
			mustAcquire(t, first)
		} else if _, err := first.Release(t.Context(), 0); !store.IsLoss(err) {
			t.Fatalf("Release() of a waiter = %v, want ErrTaken", err)
		}

		if mustRelease(t, holders[1], 0).Next == last.Token() {
			t.Errorf("after the first waiter %s, the third was admitted, want the second", departure)
		}
	}
}

func TestExpiredGroupOfOffersDelaysTheQueueOnce(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	dead := open(t, Config{}, server)
	writer := hold(t, s)
	for range 4 {
		mustBeRefused(t, newMember(dead, 2))
	}
	waiter := mustBeRefused(t, newMember(s, 2))

	mustRelease(t, writer, 0)
	for _, offer := range wantGrants(t, s, 2) {
		server.Do("ZADD", holdersKey, time.Now().UnixMilli()-1, offer.Token.Reveal())
	}
	server.Do("DEL", "lock:k") // the marker expires with the offers
	mustAcquire(t, waiter)
}

// A Redlock node that restarts from a snapshot can have a holder in its queue.
func TestRestoredReaderLeavesTheQueue(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	hold(t, s)
	reader := mustBeRefused(t, newMember(s, store.Shared))
	server.Do("DEL", "lock:k")

	if err := reader.(voting.Voter).Restore(t.Context(), store.Renewal{TTL: time.Minute}, 1); err != nil {
		t.Fatalf("Renew() = %v, want nil", err)
	}
	join(t, s, store.Shared)
	mustRenew(t, reader, time.Minute)
	wantGrants(t, s, 2)
}

func TestRepeatedAcquireRecreatesTheRecordWithATTL(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)

	for _, limit := range []store.Limit{store.Exclusive, store.Shared} {
		claim := join(t, s, limit)
		server.Do("DEL", recordKey)
		mustAcquire(t, claim)
		if ttl := server.PTTL(recordKey); ttl < time.Minute {
			t.Errorf("limit %d: TTL of the record = %v, want more than that of the lock", limit.Capacity(), ttl)
		}
		mustRelease(t, claim, 0)
	}
}
