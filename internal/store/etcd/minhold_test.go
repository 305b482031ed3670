package etcd

import (
	"fmt"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// reserve leaves a minimum hold at key, and returns the lease of its tombstone.
func reserve(t *testing.T, s *Store, key store.Key, minHold time.Duration) (leaseID int64) {
	t.Helper()
	must[store.ReleaseResult](t)(lock(t, s, key, time.Minute).Release(withTimeout(t, patience), minHold))
	return storedKeys(t, s, s.config.dir(key))[0].Lease
}

func TestMinHoldsShareLeasesAcrossProcesses(t *testing.T) {
	t.Parallel()
	member := startSingle(t)

	leases := make(map[int64]bool)
	for i := range 20 {
		s := open(t, Config{}, member)
		id := reserve(t, s, store.Key(fmt.Sprint("job@", i)), 24*time.Hour)
		leases[id] = true

		left := must[time.Duration](t)(s.leases.remaining(t.Context(), id))
		if left < 24*time.Hour-patience {
			t.Errorf("the lease expires in %v, want 24 h or more", left)
		}
	}

	// An interval can end during the test.
	if len(leases) > 2 {
		t.Errorf("20 minimum holds have %d leases, want at most 2", len(leases))
	}
}

// Each run replaces its job's last success, and the lease of the replaced one stays for a month.
func TestLastSuccessesOfAJobShareALeaseOnABusyCluster(t *testing.T) {
	t.Parallel()
	s := open(t, Config{}, startSingle(t))
	awaitReady(t, s)
	key := store.Key("report").SuccessKeys()[0]
	until := time.Now().Add(33 * 24 * time.Hour)

	first := must[lease](t)(s.minHoldLease(t.Context(), key, until))
	s.cluster.revision.Add(revisionsPerLease)
	second := must[lease](t)(s.minHoldLease(t.Context(), key, until))

	verify.Equal(t, "lease of the second success", second.id, first.id)
}

func TestDeletingAMinHoldKeepsTheOthersOfItsLease(t *testing.T) {
	t.Parallel()
	s := open(t, Config{}, startSingle(t))
	shared := reserve(t, s, "kept", 24*time.Hour)
	reserve(t, s, "deleted", 24*time.Hour)

	if err := startLocker(t, s).DeleteDone("deleted"); err != nil {
		t.Fatal(err)
	}
	lock(t, s, "deleted", time.Minute)

	verify.Equal(t, "state of the other key", inspect(t, s, "kept").State, store.LockMinHold)
	if storedKeys(t, s, s.config.dir("deleted"))[0].Lease == shared {
		t.Error("a new lock has the lease of the minimum holds, want its own")
	}
}

func TestMinHoldAvoidsASharedLeaseThatExpiresEarly(t *testing.T) {
	t.Parallel()
	member := startSingle(t)
	s := open(t, Config{}, member)
	awaitReady(t, s)

	// A process whose clock is an hour ahead has granted the lease.
	until := time.Now().Add(24 * time.Hour)
	id, _ := planSharedLease("", until, 24*time.Hour, s.leaseGroup("job@1"))
	must[lease](t)(s.leases.grantID(t.Context(), id, 23*3600))

	l := must[lease](t)(s.minHoldLease(t.Context(), "job@1", until))
	response := must[*clientv3.LeaseTimeToLiveResponse](t)(newClient(t, member).TimeToLive(t.Context(), clientv3.LeaseID(l.id)))
	verify.AtLeast(t, "TTL of the lease", int(response.GrantedTTL), int(time.Until(until).Seconds()))
}

func TestSharedLeaseExpiresSoonAfterTheMinHold(t *testing.T) {
	now := time.Now()
	for length := time.Millisecond; length < 400*24*time.Hour; length += length / 3 {
		for group := range int64(20) {
			until := now.Add(length)
			_, expiry := planSharedLease("lock:", until, length, group)

			if late, limit := expiry.Sub(until), max(time.Second, length/32); late < 0 || late > limit {
				t.Fatalf("the lease of a hold of %v expires %v after it, want 0 to %v", length, late, limit)
			}
		}
	}
}

// The model stores 100,000 done records with a keep of 24 h, at several rates.
func TestSharedLeasesAreSmallAndExpireAtDifferentTimes(t *testing.T) {
	const records, keep = 100_000, 24 * time.Hour
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

	for _, duration := range []time.Duration{time.Minute, time.Hour, keep} {
		keys := make(map[int64]int)
		byExpiry := make(map[int64]int)
		byTTL := make(map[time.Duration]int) // an election restarts the TTLs
		for i := range int64(records) {
			now := start.Add(duration / records * time.Duration(i))
			id, expiry := planSharedLease("lock:", now.Add(keep), keep, 2*i/revisionsPerLease)
			keys[id]++
			if keys[id] == 1 {
				byExpiry[expiry.Unix()]++
				byTTL[expiry.Sub(now).Truncate(time.Second)]++
			}
		}

		wantAtMost(t, fmt.Sprint(duration, ": keys of one lease"), keys, 512)
		wantAtMost(t, fmt.Sprint(duration, ": leases that expire in one second"), byExpiry, 8)
		wantAtMost(t, fmt.Sprint(duration, ": leases that expire in one second after an election"), byTTL, 8)
	}
}

func wantAtMost[K comparable](t *testing.T, what string, counts map[K]int, limit int) {
	t.Helper()
	for _, count := range counts {
		if count > limit {
			t.Fatalf("%s = %d, want at most %d", what, count, limit)
		}
	}
}
