package httpapi

import (
	"errors"
	"net/http"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// get serves GET and HEAD /locks/{key}.
func (h *handler) get(w http.ResponseWriter, r *http.Request, in *input) error {
	handle := in.handle()
	withQueue := in.boolean("queue", false)
	if in.err != nil {
		return in.err
	}

	grant, err := h.Locks.Acknowledge(in.key, handle)
	if err != nil {
		return h.withLockInfo(r, in.key, err)
	}
	if r.Method == http.MethodGet && prefers(r, typeEvents, typeJSON) {
		return h.watch(w, r, grant)
	}
	if !withQueue {
		return respondGrant(w, r, http.StatusOK, wireGrant(grant))
	}

	// The store request can take seconds, so check the lock again afterwards.
	queueLength := h.inspect(r.Context(), in.key).QueueLength
	grant, err = h.Locks.Acknowledge(in.key, handle)
	if err != nil {
		return h.withLockInfo(r, in.key, err)
	}

	response := wireGrant(grant)
	response.QueueLength = queueLength
	return respondGrant(w, r, http.StatusOK, response)
}

// extend serves PATCH /locks/{key}. It completes even if the client disconnects.
func (h *handler) extend(w http.ResponseWriter, r *http.Request, in *input) error {
	handle := in.handle()
	var terms locker.Terms
	if in.has("ttl") {
		terms.TTL = new(h.ttl(in, 0))
	}
	if in.has("max_hold") {
		terms.MaxHold = new(in.duration("max_hold", 0, 0, maxHoldLimit))
	}
	if in.has("note") {
		terms.Note = new(in.note())
	}
	if in.err != nil {
		return in.err
	}

	grant, err := h.Locks.Extend(in.key, handle, terms)
	if err != nil {
		return h.withLockInfo(r, in.key, err)
	}
	return respondGrant(w, r, http.StatusOK, wireGrant(grant))
}

// release serves DELETE /locks/{key}. It completes even if the client disconnects.
func (h *handler) release(w http.ResponseWriter, r *http.Request, in *input) error {
	handle := in.handle()
	options := locker.ReleaseOptions{Force: in.boolean("force", false), Keep: in.keep(), StoppedBy: reportedStop(r.Header)}
	if in.has("min_hold") {
		options.MinHold = new(in.duration("min_hold", 0, 0, locker.MaxMinHoldAtRelease))
	}
	if in.err != nil {
		return in.err
	}

	err := h.Locks.Release(in.key, handle, options)
	if errors.Is(err, locker.ErrMinHoldNotExclusive) && options.Keep > 0 {
		return &problem{Code: "invalid_done", Parameter: "done", Detail: "done needs an exclusive lock"}
	}
	if errors.Is(err, locker.ErrMinHoldNotExclusive) {
		return &problem{Code: "invalid_min_hold", Parameter: "min_hold", Detail: err.Error()}
	}
	if err != nil {
		return h.withLockInfo(r, in.key, err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// releaseMany serves DELETE /locks.
func (h *handler) releaseMany(w http.ResponseWriter, r *http.Request, in *input) error {
	owner := in.owner()
	all := in.boolean("all", false)
	switch {
	case in.err != nil:
		return in.err
	case owner == "" && !all:
		return rejectf("invalid_parameter", "select the locks to release with owner=NAME or all=true")
	case owner != "" && all:
		return rejectf("invalid_parameter", "set either owner or all=true, not both")
	}

	released, unconfirmed := h.Locks.ReleaseWhere(owner, all)
	return respond(w, r, http.StatusOK, map[string][]store.Key{
		"released":    nonNil(released),
		"unconfirmed": nonNil(unconfirmed),
	})
}

// withLockInfo adds the key's state in the store to ErrNotHeld, and its current holder
// to a loss or to ErrOwnerMismatch. It returns other errors unchanged.
func (h *handler) withLockInfo(r *http.Request, key store.Key, err error) error {
	if lost, ok := errors.AsType[*locker.LostError](err); ok {
		p := problemOf(err)
		p.successor = h.successor(key, lost.Fence)
		return p
	}
	if errors.Is(err, locker.ErrOwnerMismatch) {
		p := problemOf(err)
		p.successor = h.successor(key, 0)
		return p
	}
	if !errors.Is(err, locker.ErrNotHeld) {
		return err
	}

	p := &problem{Code: "not_held", LockInfo: h.inspect(r.Context(), key)}
	p.Detail = explain(p.LockInfo)
	if p.Detail == "" && p.State == store.LockFree {
		p.Detail = "nobody holds it; it has ended, or the key is misspelled"
		if r.Method == http.MethodGet {
			p.Detail = "nobody holds it; to acquire it, send POST instead of GET"
		}
	}
	return p
}

// nonNil makes an empty list encode as [] instead of null.
func nonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
