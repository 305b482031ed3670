package redis

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// openBehindSentinels returns a store that is past its first pause.
func openBehindSentinels(t *testing.T, master *redistest.Server, addrs ...string) *Store {
	t.Helper()
	s := open(t, withUser(Config{Kind: Sentinel, RestartGuard: time.Hour, Addrs: addrs}))
	wantRecovering(t, s)
	master.AgeGuard(time.Hour)
	return s
}

func startSentinelsWithACL(t *testing.T) *redistest.Sentinel {
	t.Helper()
	group := redistest.SentinelConfig{Replicas: 1}.StartSentinel(t)
	enforceACL(t, group.Servers, "single")
	enforceACL(t, group.Sentinels, "at-sentinels")
	return group
}

// awaitUnconfirmed renews until the store refuses to, and checks that it then grants nothing.
func awaitUnconfirmed(t *testing.T, s *Store, holder store.Claim) {
	t.Helper()
	verify.Eventually(t, "a renewal lacks the majority", func() bool {
		return store.HasAdvice(holder.Renew(within(t, time.Second), store.Renewal{TTL: time.Minute}))
	})

	err := errorOf(newClaim(s, "other").Acquire(within(t, time.Second), 0))
	wantFailure(t, err, store.ReasonTimeout, certain)
	wantPublicMessage(t, err, "no majority of the Sentinels", "even if Redis is healthy", "LOCKSIDECAR_REDIS_ADDRS")
	verify.Eventually(t, "the ping says so too", func() bool { return store.HasAdvice(s.Ping(within(t, time.Second))) })
}

func TestMasterIsUsedOnlyWithAMajorityOfTheSentinels(t *testing.T) {
	t.Parallel()
	group := startSentinelsWithACL(t)
	s := openBehindSentinels(t, group.Master(), group.Addrs()...)
	holder := hold(t, s)

	group.Sentinels[0].Stop()
	for start := time.Now(); time.Since(start) < 3*s.config.maxConfirmationAge(); {
		mustRenew(t, holder, time.Minute)
	}

	group.Sentinels[1].Stop()
	awaitUnconfirmed(t, s, holder)
	wantExists(t, group.Servers[0], "lock:other", false)

	group.Sentinels[0].Cont()
	group.Sentinels[1].Cont()
	mustRenew(t, holder, time.Minute)
}

func TestSentinelThatNamesAnotherMasterDoesNotCount(t *testing.T) {
	t.Parallel()
	servers := redistest.Config{}.StartMany(t, 2)
	var sentinels []*redistest.Server
	for _, master := range []*redistest.Server{servers[0], servers[0], servers[1]} {
		sentinels = append(sentinels, redistest.StartLoneSentinel(t, master.Addr(), 0))
	}
	s := open(t, Config{Kind: Sentinel, RestartGuard: time.Hour}, sentinels...)
	wantRecovering(t, s)
	servers[0].AgeGuard(time.Hour)
	holder := hold(t, s)

	sentinels[0].Kill()
	verify.Eventually(t, "renewals stop", func() bool { return holder.Renew(within(t, time.Second), store.Renewal{TTL: time.Minute}) != nil })
}

func TestOneAddressNeedsASentinelThatHearsFromAMajority(t *testing.T) {
	t.Parallel()
	group := startSentinelsWithACL(t)
	s := openBehindSentinels(t, group.Master(), group.Sentinels[0].Addr())
	holder := hold(t, s)

	group.Sentinels[1].Stop()
	group.Sentinels[2].Stop()
	awaitUnconfirmed(t, s, holder)

	// It then knows no other Sentinel.
	group.Sentinels[0].Do("SENTINEL", "RESET", group.Name)
	wantPublicMessage(t, holder.Renew(within(t, time.Second), store.Renewal{TTL: time.Minute}), "no majority")

	group.Sentinels[1].Cont()
	verify.Eventually(t, "renewals resume", func() bool { return holder.Renew(t.Context(), store.Renewal{TTL: time.Minute}) == nil })
	group.Sentinels[2].Cont()
}

func TestRestartedSentinelHasHeardFromNoOther(t *testing.T) {
	t.Parallel()
	group := redistest.SentinelConfig{Replicas: 1}.StartSentinel(t)
	for _, sentinel := range group.Sentinels[1:] {
		sentinel.Stop()
		defer sentinel.Cont()
	}
	group.Sentinels[0].Restart()

	s := open(t, Config{Kind: Sentinel, RestartGuard: time.Hour}, group.Sentinels[0])
	wantPublicMessage(t, s.Ping(within(t, 2*time.Second)), "no majority")
}

func TestProbeOfAnIdleStoreGetsItsConfirmation(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Kind: Sentinel, RestartGuard: time.Hour}, redistest.StartLoneSentinel(t, redistest.Start(t).Addr(), 0))
	mustCheckGuards(t, s)

	topology := s.topology.(*sentinelTopology)
	for _, use := range []*activity{&s.activity, &topology.demand} {
		use.last.Store(int64(clock.BootTime().Add(-idleAfter)))
	}
	verify.Eventually(t, "the confirmation is old", func() bool {
		_, confirmed, _ := topology.confirmation()
		return clock.BootTime().Sub(confirmed) > idleAfter
	})
	mustCheckGuards(t, s)
}

// The first Sentinel keeps its connection when the Service stops leading to it.
func TestLostSentinelBehindAServiceChangesNothing(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*redistest.Server){
		"hangs": (*redistest.Server).Stop,
		"hears from no other": func(sentinel *redistest.Server) {
			// It has no majority of the Sentinels that it knows.
			for i := range 4 {
				hello := fmt.Sprintf("127.0.0.1,%d,%040x,0,mymaster,%s,0", servertest.FreePort(), 100+i,
					strings.Join(toStrings(sentinel.Do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")), ","))
				sentinel.Do("PUBLISH", "__sentinel__:hello", hello)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group := redistest.SentinelConfig{Replicas: 1}.StartSentinel(t)
			for _, server := range append(group.Servers, group.Sentinels...) {
				server.SetUser(testUser, ">"+testPassword, "on", "+@all", "~*", "&*")
			}
			service := startLink(t, group.Sentinels[0], 0)
			s := openBehindSentinels(t, group.Master(), service.Addr())
			holder := hold(t, s)

			service.SetUpstream(group.Sentinels[1].Addr())
			lose(group.Sentinels[0])
			for start := time.Now(); time.Since(start) < 3*s.config.maxConfirmationAge(); {
				verify.NoError(t, holder.Renew(within(t, store.MaxRequestTimeout), store.Renewal{TTL: time.Minute}))
				time.Sleep(10 * time.Millisecond) // paces the load
			}
		})
	}
}

func TestOneAddressWorksWhenItsSentinelBecomesSlow(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t)
	service := startLink(t, redistest.StartLoneSentinel(t, master.Addr(), 0), 0)
	s := open(t, Config{Kind: Sentinel, RestartGuard: time.Hour, Addrs: []string{service.Addr()}})
	wantRecovering(t, s)
	master.AgeGuard(time.Hour)
	holder := hold(t, s)

	service.Set(faultproxy.Condition{RoundTrip: 500 * time.Millisecond})
	for start := time.Now(); time.Since(start) < 3*s.config.maxConfirmationAge(); {
		mustRenew(t, holder, time.Minute)
		time.Sleep(10 * time.Millisecond) // paces the load
	}
}

func toStrings(reply any) (texts []string) {
	for _, element := range reply.([]any) {
		texts = append(texts, element.(string))
	}
	return texts
}

func TestOneAddressWithoutThePermissionGrantsNoLock(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t)
	sentinel := redistest.StartLoneSentinel(t, master.Addr(), 0)
	createUser(t, master, "single")
	createUser(t, sentinel, "at-sentinels")
	sentinel.SetUser(testUser, "-sentinel|sentinels")

	err := open(t, withUser(Config{Kind: Sentinel, RestartGuard: time.Hour}), sentinel).Ping(t.Context())
	wantFailure(t, err, store.ReasonAuthFailed, certain)
	wantPublicMessage(t, err, "+sentinel|sentinels", "LOCKSIDECAR_REDIS_ADDRS")
	hold(t, open(t, withUser(Config{Kind: Sentinel}), sentinel))
}

func TestPauseAfterAFailoverCoversTheLagOfOneAddress(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t)
	master.Do("REPLICAOF", "127.0.0.1", servertest.FreePort())
	master.Do("REPLICAOF", "NO", "ONE")
	s := open(t, Config{Kind: Sentinel, RestartGuard: time.Hour}, redistest.StartLoneSentinel(t, master.Addr(), 0))

	contact := time.Now()
	if pause := wantCause(t, s.Ping(t.Context())); pause.Ends.Before(contact.Add(time.Hour + s.config.confirmationLag())) {
		t.Errorf("pause = %v, want 1h and %v", pause, s.config.confirmationLag())
	}
}

func TestSilenceOfThePeers(t *testing.T) {
	for _, test := range []struct {
		helloMS []int
		wantMS  int64
	}{
		{nil, 0},
		{[]int{9000}, 0}, // one of two cannot elect a leader
		{[]int{9000, 100}, 100},
		{[]int{9000, 8000, 100}, 100},
		{[]int{9000, 8000, 7000, 100}, 7000},
	} {
		others := []any{}
		for _, ms := range test.helloMS {
			others = append(others, []any{"last-hello-message", strconv.Itoa(ms)})
		}
		got := new(sentinelTopology).parsePeers(goredis.NewCmdResult(others, nil), nil)
		verify.Equal(t, fmt.Sprint("the silence with ", test.helloMS), got, peers{known: true, silence: fromMillis(test.wantMS)})
	}
}
