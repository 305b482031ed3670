package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// vote is the master that one Sentinel names.
type vote struct {
	addr  string
	epoch int64 // config epoch; 0 if SENTINEL MASTER is not permitted
}

// requestBallot asks a Sentinel for the master. The timeout applies if it asks for the peers too.
func (t *sentinelTopology) requestBallot(ctx context.Context, sentinel *server, timeout time.Duration) ballot {
	b := ballot{sentinel: sentinel, sent: clock.BootTime()}
	name := t.config.MasterName
	pipe := sentinel.client.Pipeline()

	// The peers come first, so that the address includes what their messages have said.
	var others *goredis.Cmd
	if t.config.countsPeers() && !t.demand.idle() {
		others = pipe.Do(ctx, "sentinel", "sentinels", name)
	}

	// The epoch is read before the address, so that a failover between the two commands cannot pair
	// the old address with the new epoch.
	details := pipe.Do(ctx, "sentinel", "master", name)
	address := pipe.Do(ctx, "sentinel", "get-master-addr-by-name", name)

	if others != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	_, _ = pipe.Exec(ctx) // each command has its own error

	switch err := address.Err(); {
	case errors.Is(err, goredis.Nil):
		b.err = store.Advice(fmt.Sprintf("the Sentinel at %s knows no master named %s; check LOCKSIDECAR_SENTINEL_MASTER", sentinel.addr, name))
	case err != nil:
		b.err = storeError(err)
	default:
		b.vote, b.err = parseVote(address.Val(), details.Val())
	}
	if others != nil {
		b.peers = t.parsePeers(others, details.Val())
	}
	return b
}

// parseVote parses the replies to SENTINEL GET-MASTER-ADDR-BY-NAME and SENTINEL MASTER.
func parseVote(address, details any) (vote, error) {
	var host, port string
	if !scanArray(address, &host, &port) || host == "" {
		return vote{}, errMalformedReply
	}

	epoch, err := strconv.ParseInt(parsePairs(details)["config-epoch"], 10, 64)
	if err != nil || epoch < 0 {
		epoch = 0
	}
	return vote{addr: net.JoinHostPort(host, port), epoch: epoch}, nil
}

// tally is the outcome of counting votes.
type tally struct {
	vote             // the winner
	count     int    // Sentinels that cast this vote; 0 if none voted
	majority  bool   // count is more than half of the configured Sentinels
	unanimous bool   // every configured Sentinel cast this vote
	tiedWith  string // another address with the same epoch and count, if any
}

// countVotes selects the vote with the highest epoch, and among those the most frequent.
func countVotes(votes []vote, sentinels int) tally {
	var best tally
	counts := make(map[vote]int)
	for _, v := range votes {
		counts[v]++
		count := counts[v]

		switch {
		case v.epoch > best.epoch, v.epoch == best.epoch && count > best.count:
			best = tally{vote: v, count: count, majority: count > sentinels/2, unanimous: count == sentinels}
		case v.epoch == best.epoch && count == best.count:
			best.tiedWith = v.addr
		}
	}
	return best
}

// supersedes reports whether t is better evidence than the tally that selected the
// current master. A stale or recreated Sentinel must not win merely because the others
// have stopped responding.
func (t tally) supersedes(current tally, masterUnreachable bool) bool {
	switch {
	case t.epoch > current.epoch:
		return true
	case t.epoch == current.epoch:
		return t.majority || t.count > current.count
	case t.addr == current.addr && t.unanimous:
		// All Sentinels were recreated. Their next failover counts from the lower epoch.
		// Until each of them has responded once, the store can miss that failover.
		return true
	default:
		// Epochs restart from 0 when the whole deployment is recreated.
		return t.majority && masterUnreachable
	}
}
