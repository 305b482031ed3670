package httpapi

import (
	"context"
	"net/http"
	"regexp"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// getLastSuccess serves GET and HEAD /last-success/{key}.
func (h *handler) getLastSuccess(w http.ResponseWriter, r *http.Request, in *input) error {
	if in.err != nil {
		return in.err
	}

	stored, err := h.Locks.LastSuccess(r.Context(), in.key)
	if err != nil {
		return err
	}

	var status api.JobStatus
	if stored != nil {
		status.LastSuccess = new(h.wireSuccess(stored))
	}
	return respond(w, r, http.StatusOK, status)
}

// readSuccesses omits the jobs without a last success. On error, it returns those that it could read.
func (h *handler) readSuccesses(ctx context.Context, jobs []store.Key) (list []api.JobSuccess, _ error) {
	successes, err := h.Locks.LastSuccesses(ctx, jobs)
	for i, stored := range successes {
		if stored != nil {
			list = append(list, api.JobSuccess{Key: jobs[i], LastSuccess: h.wireSuccess(stored)})
		}
	}
	return list, err
}

func (h *handler) wireSuccess(stored *store.StoredSuccess) api.Success {
	return api.Success{
		ID:             stored.ID,
		At:             api.Time{Time: stored.At},
		AgeMS:          stored.Age().Milliseconds(),
		Host:           stored.Host,
		Signal:         stored.Signal,
		ExpiresInMS:    stored.ExpiresIn.Milliseconds(),
		OtherNamespace: h.otherNamespace(&api.Holder{Pod: stored.Host}),
	}
}

// deleteLastSuccess serves DELETE /last-success/{key}. It completes even if the client disconnects.
func (h *handler) deleteLastSuccess(w http.ResponseWriter, _ *http.Request, in *input) error {
	if !in.has("id") {
		in.invalid("id", "is required")
	}
	if in.err != nil {
		return in.err
	}

	job, id, _ := in.key.SplitRun()
	if err := h.Locks.DeleteLastSuccess(job, id); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// recordSuccess serves POST /last-success/{key}. It completes even if the client disconnects.
func (h *handler) recordSuccess(w http.ResponseWriter, _ *http.Request, in *input) error {
	job, id, _ := in.key.SplitRun()
	success := store.Success{ID: id, Fence: in.handle().Fence}
	keep := in.duration("keep", defaultKeep, minKeep, locker.MaxMinHoldAtRelease)

	for _, name := range []string{"id", "fencing_token"} {
		if !in.has(name) {
			in.invalid(name, "is required")
		}
	}
	if in.err != nil {
		return in.err
	}

	if err := h.Locks.RecordSuccess(job, success, keep); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// podName matches the whole name that the sidecar of a pod generates: NAMESPACE/POD.
var podName = regexp.MustCompile(`^([a-z0-9](?:[-a-z0-9]*[a-z0-9])?)/[a-z0-9](?:[-.a-z0-9]*[a-z0-9])?$`)

// otherNamespace returns the Kubernetes namespace of a holder, if this sidecar is in another.
// The store has only the holder's name, so its form decides.
func (h *handler) otherNamespace(holder *api.Holder) string {
	if holder == nil || h.Namespace == "" {
		return ""
	}

	match := podName.FindStringSubmatch(holder.Pod)
	if match == nil || match[1] == h.Namespace {
		return ""
	}
	return match[1]
}
