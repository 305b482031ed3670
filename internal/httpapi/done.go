package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// This file has the parameters and the route for running once by ID.

const donePath = "/done/"

// The retention of a done record.
const (
	defaultKeep = 24 * time.Hour
	minKeep     = time.Second
)

// applyID replaces the key with that of the run, if the parameter id is set.
func (in *input) applyID() {
	if number, ok := in.params["id"].(json.Number); ok {
		in.params["id"] = number.String()
	}

	id := in.text("id", store.MaxKeyBytes)
	if !in.has("id") || in.err != nil {
		return
	}

	key, err := store.RunKey(in.key, id)
	if err != nil {
		in.fail("invalid_id", "id", err.Error())
	}
	in.key = key
}

// keep returns the retention of the done record that a release stores, or 0 for none.
func (in *input) keep() time.Duration {
	done := in.boolean("done", false)
	keep := in.duration("keep", defaultKeep, minKeep, locker.MaxMinHoldAtRelease)

	if in.has("keep") && !in.has("done") {
		in.invalid("keep", "requires done=true")
	}
	if !done {
		return 0
	}
	if in.has("min_hold") {
		in.invalid("done", "cannot be combined with min_hold; use keep to set the retention")
	}
	return keep
}

// deleteDone serves DELETE /done/{key}. It completes even if the client disconnects.
func (h *handler) deleteDone(w http.ResponseWriter, _ *http.Request, in *input) error {
	if in.err != nil {
		return in.err
	}

	if err := h.Locks.DeleteDone(in.key); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// isDone reports whether an acquisition ended because its run had succeeded.
func isDone(err error) bool {
	held, ok := errors.AsType[*locker.HeldError](err)
	return ok && held.Done
}
