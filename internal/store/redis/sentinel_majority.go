package redis

import (
	"context"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// In a partition, the old master keeps granting locks while the Sentinels promote a replica. A
// script is therefore sent only to a master that a majority of the Sentinels has just named.
//
// Two majorities share a Sentinel, which names the old master before the new one. The new master's
// pause thus begins after the old one's last confirmation, and outlasts every validity from there.
// That assumes that all sidecars have the same Sentinels, and that none of those forgets a failover.
//
// With fewer than three addresses, the store cannot ask a majority, so it asks one Sentinel when it
// has last heard from the others; see sentinel_peers.go.

// minDirectSentinels is the number of addresses from which one may fail and leave a majority.
const minDirectSentinels = 3

const whyMajority = "another master may be granting locks, so locks stop even if Redis is healthy; "

var (
	errUnconfirmed = notExecuted(store.ReasonTimeout, store.Advice("no majority of the Sentinels confirms the master: "+whyMajority+
		"check the network, and that LOCKSIDECAR_REDIS_ADDRS lists exactly the running Sentinels"))
	errUnconfirmedByPeers = notExecuted(store.ReasonTimeout, store.Advice("no majority of the Sentinels confirms the master: "+whyMajority+
		"check the network and the Sentinels, and list each of them in LOCKSIDECAR_REDIS_ADDRS; "+
		"see docs/deploy/stores/redis.md#sentinel"))
	errPeersDenied = notExecuted(store.ReasonAuthFailed, store.Advice("with fewer than three addresses, only SENTINEL SENTINELS can show that "+
		"a majority of the Sentinels confirms the master; give the Sentinels' user the permission +sentinel|sentinels, "+
		"or list each Sentinel in LOCKSIDECAR_REDIS_ADDRS"))
)

// countsPeers reports whether a Sentinel speaks for those that it has heard from.
func (c *Config) countsPeers() bool {
	return c.Kind == Sentinel && c.RestartGuard > 0 && len(c.Addrs) < minDirectSentinels
}

// confirmationLag returns the age that a confirmation through a Sentinel's peers may have, and by
// which the pause after a failover is therefore longer.
//
// It must be short, because that pause does not stop renewals. A lock that its holder renews on the
// new master still expires on the old one, two thirds of its TTL after the partition at the earliest.
func (c *Config) confirmationLag() time.Duration {
	if !c.countsPeers() {
		return 0
	}
	return maxHealthySilence
}

// maxConfirmationAge applies to the requests of claims. A validity ends a twelfth before the period,
// which is 2.5 s by default. This takes a fifth of that, and leaves a script its step of 2 s.
func (c *Config) maxConfirmationAge() time.Duration {
	return max(c.confirmationLag(), min(500*time.Millisecond, c.RestartGuard/60))
}

// confirm polls the Sentinels if necessary, until ctx is done.
func (t *sentinelTopology) confirm(ctx context.Context, master *server, req request) error {
	if t.config.RestartGuard == 0 {
		return nil // without the pause, a majority would prove nothing
	}

	// A script that grants nothing needs no more than the periodic polls.
	maxAge := t.config.maxConfirmationAge()
	if !req.isForClaim() {
		maxAge += pollInterval + 2*time.Second
	}

	t.demand.note()
	start := clock.BootTime()
	for {
		counted := t.counted.next()
		current, confirmed, denied := t.confirmation()
		age := start.Sub(confirmed)
		if current != master {
			return connectError(errClosed)
		}

		// An early poll keeps the requests of a busy store from waiting.
		if age > maxAge-maxAge/5 {
			for _, wake := range t.pollNow {
				signal(wake)
			}
		}
		if confirmed != 0 && age <= maxAge {
			return nil
		}

		select {
		case <-counted:
			if _, _, stillDenied := t.confirmation(); denied && stillDenied {
				return errPeersDenied
			}
		case <-ctx.Done():
			return t.config.unconfirmedError()
		}
	}
}

func (c *Config) unconfirmedError() error {
	if c.countsPeers() {
		return errUnconfirmedByPeers
	}
	return errUnconfirmed
}

func (t *sentinelTopology) confirmation() (master *server, confirmed clock.Instant, denied bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.master, t.confirmed, t.denied
}

// updateConfirmation finds the latest time since which a majority has named the master.
func (t *sentinelTopology) updateConfirmation() {
	var times []clock.Instant
	denied := false
	for _, b := range t.ballots {
		switch {
		case b.err != nil || b.vote.addr != t.selected.addr:
		case !t.config.countsPeers():
			times = append(times, b.sent)
		case b.peers.known:
			times = append(times, b.sent.Add(-b.peers.silence))
		default:
			denied = denied || b.peers.denied
		}
	}
	slices.Sort(times)

	needed := len(t.config.Addrs)/2 + 1
	if t.config.countsPeers() {
		needed = 1
	}

	t.mu.Lock()
	if len(times) >= needed {
		t.confirmed = max(t.confirmed, times[len(times)-needed])
	}
	t.denied = denied
	t.mu.Unlock()
	t.counted.announce()
}
