package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/store"
)

const holdersPath = "/holders/"

// successorTimeout is how long a 410 response waits for the store to name the current
// holder. It is short because the client keeps working until it learns of the loss.
const successorTimeout = 100 * time.Millisecond

// getHolders serves GET and HEAD /holders/{key}.
func (h *handler) getHolders(w http.ResponseWriter, r *http.Request, in *input) error {
	if r.Method == http.MethodGet && prefers(r, typeEvents, typeJSON) {
		return h.streamHolders(w, r, in.key)
	}

	grants, err := h.Locks.Holders(r.Context(), in.key)
	if err != nil {
		h.Log.Debug("cannot read the lock's holder from the store", "key", string(in.key), "err", err)
	}

	holders := describeHolders(in.key, grants, err)
	if holders.State == store.LockFree {
		explainHolders(r.Context(), h.Locks, holders)
	}
	return respond(w, r, http.StatusOK, holders)
}

// streamHolders sends the current holders and then each change, until the client
// disconnects or the server shuts down.
func (h *handler) streamHolders(w http.ResponseWriter, r *http.Request, key store.Key) error {
	if isCrossSite(r) {
		return reject("cross_origin")
	}

	ctx, cancel := h.streamContext(r)
	defer cancel()

	updates, unsubscribe := h.holders.Subscribe(key)
	defer unsubscribe()

	keepAlive := time.NewTicker(keepAliveInterval)
	defer keepAlive.Stop()

	w.Header().Set("Content-Type", typeEvents)
	w.Header().Set("X-Accel-Buffering", "no") // disable buffering in nginx
	w.WriteHeader(http.StatusOK)

	for {
		var err error
		select {
		case holders := <-updates:
			err = sendLongEvent(w, api.EventHolders, holders)
		case <-keepAlive.C:
			err = writeAndFlush(w, keepAliveComment)
		case <-ctx.Done():
			return nil
		}

		if err != nil {
			return nil // the client is gone
		}
	}
}

// successor returns the newest holder of a lock other than the lost grant, or nil if
// there is none or the store is slow.
func (h *handler) successor(key store.Key, lost store.Fence) *api.Holder {
	// The request keeps its usual timeout. A shorter one would count as a store failure.
	found := make(chan store.Grant, 1)
	go func() {
		grants, _ := h.Locks.Holders(context.Background(), key)

		var newest store.Grant
		for _, grant := range grants {
			if grant.State == store.LockHeld && (lost == 0 || grant.Fence != lost) {
				newest = grant
			}
		}
		found <- newest
	}()

	select {
	case grant := <-found:
		return api.NewHolder(grant.Holder, grant.Token)
	case <-time.After(successorTimeout):
		return nil
	}
}
