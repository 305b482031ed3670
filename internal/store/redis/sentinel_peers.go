package redis

import (
	"slices"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/base/duration"
)

// Every 2 s, each Sentinel tells the others which master it names, and they adopt a newer one. If a
// Sentinel still names a master after such a message, the sender therefore knew of no failover.
//
// That is weaker than asking each Sentinel, because the sender may also be behind. A Sentinel that
// is cut off just after it has promoted a replica confirms that replica until the lag has passed.

// maxHealthySilence exceeds the time between two messages of a Sentinel.
const maxHealthySilence = 3 * time.Second

// nextPeerPollTimeout returns a timeout that leaves the time to try several connections within one
// request. A new connection with TLS needs five round trips. A slow Sentinel gets more time.
func (c *Config) nextPeerPollTimeout(previous time.Duration, latest ballot) time.Duration {
	if latest.err != nil {
		return min(2*previous, c.StoreTimeout)
	}
	return max(300*time.Millisecond, 8*clock.BootTime().Sub(latest.sent))
}

// peers is what a Sentinel says about the others. The zero value means that it was not asked.
type peers struct {
	known  bool
	denied bool

	// silence is how long ago the Sentinel had heard from so many that the rest cannot elect a leader.
	silence time.Duration
}

// parsePeers parses the replies to SENTINEL SENTINELS and SENTINEL MASTER.
func (t *sentinelTopology) parsePeers(reply *goredis.Cmd, details any) peers {
	others, err := reply.Slice()
	if err != nil {
		return peers{denied: isDenied(err)}
	}

	silences := []time.Duration{0} // of this Sentinel
	for _, other := range others {
		silences = append(silences, silenceOf(parsePairs(other)))
	}
	slices.Sort(silences)

	// An election needs more than half of the Sentinels, so half of them are enough to prevent it.
	needed := (len(silences) + 1) / 2

	// A Sentinel that is reset or recreated in a partition knows no others. The quorum tells that from
	// a removal of Sentinels. It is not enough alone, because a single Sentinel can have any quorum.
	most := max(t.mostPeers.Load(), int64(needed))
	t.mostPeers.Store(most)
	needed = max(needed, min(int(most), parseCount(parsePairs(details)["quorum"])))
	if needed > len(silences) {
		return peers{known: true, silence: neverHeard}
	}
	return peers{known: true, silence: silences[needed-1]}
}

const neverHeard = duration.Forever / 2

// silenceOf returns the time since a peer's last message. At its start, a Sentinel sets all times of
// a known peer as if that had just replied, and had at once been pinged again.
func silenceOf(peer map[string]string) time.Duration {
	const sameMomentMS = 10
	hello := parseCount(peer["last-hello-message"])
	unanswered := parseCount(peer["last-ping-sent"])
	if hello < 0 || unanswered > 0 && parseCount(peer["last-ok-ping-reply"])-unanswered < sameMomentMS {
		return neverHeard
	}
	return fromMillis(int64(hello))
}

// needsAnotherSentinel reports whether the next poll should use a new connection. Behind a Service,
// that can lead to a Sentinel that works, and is not cut off from the others.
func (t *sentinelTopology) needsAnotherSentinel(b ballot) bool {
	return t.config.countsPeers() && !t.demand.idle() && (b.err != nil || b.peers.silence > maxHealthySilence)
}
