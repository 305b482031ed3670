package record

import (
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// RestartGuard tells a Store what its backend has learned about a loss of writes. The methods
// send no request.
//
// A pause can begin after the Store has prepared a write. Swap must therefore fail with
// ErrConflict if [Write.AddsGrant] is true during a pause.
type RestartGuard interface {
	// Pause returns how much longer no lock may be granted, or 0.
	Pause() time.Duration

	// MaxValidity implements [store.Traits.MaxValidity].
	MaxValidity() time.Duration
}

// AddsGrant reports whether the write grants the lock, or one of its permits. A job's last success
// does not count, because no work relies on it.
func (w Write) AddsGrant() bool { return w.New.Fence > w.Old.Fence && !w.New.Key.IsSuccessKey() }

// pauseErrorFor is like pauseError, for the acquisitions of one key.
func (s *Store) pauseErrorFor(key store.Key) error {
	if key.IsSuccessKey() {
		return nil
	}
	return s.pauseError()
}

// pauseError returns the error of an acquisition during the restart guard's pause, or else nil.
func (s *Store) pauseError() error {
	if s.cfg.RestartGuard == nil {
		return nil
	}
	left := s.cfg.RestartGuard.Pause()
	if left == 0 {
		return nil
	}
	return &store.Error{Reason: store.ReasonRecovering, Certain: true, Err: store.RestartGuardError{Ends: time.Now().Add(left)}}
}
