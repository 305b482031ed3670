package redis

import (
	"slices"
	"strconv"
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

// parsePeers parses the reply to SENTINEL SENTINELS.
func parsePeers(reply *goredis.Cmd) peers {
	others, err := reply.Slice()
	if err != nil {
		return peers{denied: isDenied(err)}
	}

	silences := []time.Duration{0} // of this Sentinel
	for _, other := range others {
		ms, err := strconv.ParseInt(parsePairs(other)["last-hello-message"], 10, 64)
		silence := fromMillis(ms)
		if err != nil || ms < 0 {
			silence = duration.Forever / 2
		}
		silences = append(silences, silence)
	}
	slices.Sort(silences)

	// An election needs more than half of the Sentinels, so half of them are enough to prevent it.
	return peers{known: true, silence: silences[(len(silences)-1)/2]}
}

// needsAnotherSentinel reports whether the next poll should use a new connection. Behind a Service,
// that can lead to a Sentinel that works, and is not cut off from the others.
func (t *sentinelTopology) needsAnotherSentinel(b ballot) bool {
	return t.config.countsPeers() && !t.activity.idle() && (b.err != nil || b.peers.silence > maxHealthySilence)
}
