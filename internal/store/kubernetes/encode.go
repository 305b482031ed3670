package kubernetes

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/locksidecar/locksidecar/internal/store/record"
)

// encode returns the Lease that a write stores. It keeps what other programs have added.
func (b *backend) encode(w record.Write) *lease {
	l := lease{Metadata: metadata{Name: b.prefix.leaseName(w.New.Key)}}
	old, exists := w.Old.Native.(*lease)
	if exists {
		l = *old
	}
	l.APIVersion = apiVersion
	l.Kind = "Lease"

	labels := map[string]string{}
	maps.Copy(labels, l.Metadata.Labels)
	labels[lockLabel] = b.prefix.label()
	if !exists || old.isDeletable() {
		labels[unusedLabel] = strconv.FormatInt(max(w.KeepUntil.Unix()+1, 0), 10)
	}
	for _, process := range w.New.Notify {
		labels[notifyLabel+process] = ""
	}
	l.Metadata.Labels = labels

	annotations := map[string]string{}
	maps.Copy(annotations, l.Metadata.Annotations)
	annotations[recordAnnotation] = string(record.Encode(w.New))
	l.Metadata.Annotations = annotations

	if !slices.ContainsFunc(w.New.Holders, isForeign) {
		l.Spec.describe(w)
	}
	return &l
}

// isDeletable reports whether a sidecar created the Lease.
func (l *lease) isDeletable() bool {
	_, ok := l.Metadata.Labels[unusedLabel]
	return ok
}

// describe shows the holders to kubectl, and keeps client-go's leader election out.
func (s *spec) describe(w record.Write) {
	identity := identityOf(w.New.Holders)
	s.RenewTime = time.UnixMicro(w.New.Written).UTC().Format(microTime)
	if identity != "" && identity != s.HolderIdentity {
		s.AcquireTime = s.RenewTime
		s.LeaseTransitions = max(s.LeaseTransitions+1, 0) // the server rejects an overflow
	}
	s.HolderIdentity = identity

	// client-go compares renewTime in whole seconds, so it can miss a write by up to 1 s.
	seconds := math.Ceil(max(w.Occupied, 0).Seconds()) + 1
	s.LeaseDurationSeconds = int32(min(seconds, math.MaxInt32))
}
