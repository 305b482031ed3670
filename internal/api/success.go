package api

import "github.com/locksidecar/locksidecar/internal/store"

// LastSuccessPath followed by a job's key is the route of its last success.
const LastSuccessPath = "/last-success/"

// JobStatus is the response to GET /last-success/{key}.
type JobStatus struct {
	LastSuccess *Success `json:"last_success"` // nil if none is recorded
}

// Success describes a successful run of a job.
type Success struct {
	ID     string `json:"id"`
	At     Time   `json:"at"`     // when it was recorded, on the store's clock
	AgeMS  int64  `json:"age_ms"` // negative if the store's clock has stepped back
	Host   string `json:"host"`
	Signal string `json:"signal,omitempty"` // such as SIGTERM, if a job of 0.9.13 or earlier received one before it succeeded

	ExpiresInMS    int64  `json:"expires_in_ms"`
	OtherNamespace string `json:"other_namespace,omitempty"` // the Kubernetes namespace of Host, if it is not the sidecar's
}

// JobSuccess is a job's last success in a [LockPage].
type JobSuccess struct {
	Key         store.Key `json:"key"`
	LastSuccess Success   `json:"last_success"`
}
