package kubernetes

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

const (
	apiGroup   = "coordination.k8s.io"
	apiVersion = apiGroup + "/v1"

	microTime = "2006-01-02T15:04:05.000000Z07:00"
)

// The stored format. A key has one Lease, named by [namePrefix.leaseName]. recordAnnotation has the
// JSON of [record.Encode], which carries the version, and each joinAnnotation has that of a
// [record.Arrival]. The spec repeats the holders for other programs: see [identityOf].
const (
	recordAnnotation = "locksidecar.io/record"
	joinAnnotation   = "join.locksidecar.io/" // and a digest of the waiter's token

	lockLabel   = "locksidecar.io/lock"        // a digest of the name prefix
	unusedLabel = "locksidecar.io/unused-from" // in Unix seconds; absent if another program created the Lease
	notifyLabel = "notify.locksidecar.io/"     // and a process that must see this version

	// identityPrefix keeps client-go from taking a sidecar's lock for that of its own pod.
	identityPrefix = "locksidecar/"
)

type object = map[string]any

type lease struct {
	APIVersion string   `json:"apiVersion"`
	Kind       string   `json:"kind"`
	Metadata   metadata `json:"metadata"`
	Spec       spec     `json:"spec"`
}

type metadata struct {
	Name string `json:"name"`

	// Without the UID, a PUT creates a deleted Lease again, whatever its resourceVersion.
	UID             string `json:"uid,omitempty"`
	ResourceVersion string `json:"resourceVersion,omitempty"`

	Labels          map[string]string `json:"labels,omitempty"`
	Annotations     map[string]string `json:"annotations,omitempty"`
	OwnerReferences json.RawMessage   `json:"ownerReferences,omitempty"`
	Finalizers      []string          `json:"finalizers,omitempty"`
	ManagedFields   []managedFields   `json:"managedFields,omitempty"`
}

// managedFields says when, on the API server's clock, one program last wrote its fields.
type managedFields struct {
	Time   time.Time `json:"time"`
	Fields struct {
		Spec map[string]json.RawMessage `json:"f:spec"`
	} `json:"fieldsV1"`
}

type spec struct {
	HolderIdentity       string `json:"holderIdentity,omitempty"`
	LeaseDurationSeconds int32  `json:"leaseDurationSeconds,omitempty"`
	AcquireTime          string `json:"acquireTime,omitempty"`
	RenewTime            string `json:"renewTime,omitempty"`
	LeaseTransitions     int32  `json:"leaseTransitions,omitempty"`
	Strategy             string `json:"strategy,omitempty"`
	PreferredHolder      string `json:"preferredHolder,omitempty"`
}

// identityOf returns the holderIdentity that stands for a record's holders. It is part of the
// stored format: a Lease with any other identity is held by another program.
//
//	locksidecar/POD             one holder
//	locksidecar/POD +N          N further holders
//	locksidecar/POD (min_hold)  a minimum hold
//	locksidecar/POD (broken)    a revoked lock
func identityOf(holders []record.Holder) string {
	if len(holders) == 0 {
		return ""
	}

	first := holders[0]
	pod, _, _ := store.ReadValue(first.Token)
	switch {
	case len(holders) > 1:
		return fmt.Sprintf("%s%s +%d", identityPrefix, pod, len(holders)-1)
	case first.Ended != "":
		return fmt.Sprintf("%s%s (%s)", identityPrefix, pod, first.Ended)
	default:
		return identityPrefix + pod
	}
}

func isForeign(h record.Holder) bool { return h.Foreign }
