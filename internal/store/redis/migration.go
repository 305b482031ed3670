package redis

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// While a slot migrates, Redis Cluster rejects a call with several keys unless all of
// them exist on one node. No lock is granted then, and claims use one key at a time.
//
// A script that Redis did accept would fail halfway, at the first use of a key that it has
// deleted. The keys of a lock therefore include P#absent:{L}, which never exists.

// groupMarker is GROUP_MARKER in lua/prelude/base.lua.
const groupMarker = "locksidecar:group"

func isMigrating(err error) bool {
	return err != nil && strings.HasPrefix(errorReply(err), "TRYAGAIN ")
}

// renewMigrating replaces a renewal that a migration has rejected. It does not store the note.
func (c *claim) renewMigrating(ctx context.Context, req request, ttl time.Duration) (reply, error) {
	req.keys = req.keys[:lockIndex+1]
	r, err := c.callAsHolder(ctx, req)
	if c.spec.Limit == store.Exclusive || !errors.Is(err, store.ErrTaken) {
		return r, err
	}

	// The migration can end between two steps. The holder's own expiry comes first, because
	// other scripts derive the marker's TTL from it. The last step proves that the marker
	// was not that of a later group.
	extendHolder := c.singleKeyRequest(holdersIndex, "extend", ttl)
	extendMarker := req
	extendMarker.token = store.TokenFromStore(groupMarker)

	acked := c.store.config.MinReplicas
	for _, step := range []request{extendHolder, c.singleKeyRequest(permitsIndex, "retain", ttl), extendMarker, extendHolder} {
		r, err = c.callAsHolder(ctx, step)
		if err != nil {
			return r, err
		}
		acked = min(acked, r.acked)
	}
	r.acked = acked
	return r, nil
}

// releaseMigrating replaces a release that a migration has rejected. It marks a holder in
// a group as expired, and the first script after the migration removes it.
func (c *claim) releaseMigrating(ctx context.Context, req request) (reply, error) {
	// The queue comes first. If the migration ends between two steps, the entry can turn
	// into a grant, but not the reverse.
	for _, step := range []request{c.singleKeyRequest(queueIndex, "dequeue", 0), c.singleKeyRequest(entriesIndex, "forget", 0)} {
		if r, err := c.callAsHolder(ctx, step); isFailure(err) {
			return r, err
		}
	}

	req.keys = req.keys[:lockIndex+1]
	r, err := c.callAsHolder(ctx, req)
	if !errors.Is(err, store.ErrTaken) {
		return r, err
	}
	return c.callAsHolder(ctx, c.singleKeyRequest(holdersIndex, "expire", 0))
}

func (c *claim) singleKeyRequest(keyIndex int, action string, ttl time.Duration) request {
	req := c.request(migratingScript, action, toMillis(ttl))
	req.keys = req.keys[keyIndex : keyIndex+1]
	return req
}
