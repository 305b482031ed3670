package httpapi

import (
	"errors"
	"testing"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestDetailShowsOnlyPublicCauses(t *testing.T) {
	for want, err := range map[string]error{
		"at most 3 holders": &store.Error{Reason: store.ReasonLimit, Err: store.Public("at most 3 holders")},
		findProblemType("store_error", nil).defaultDetail(true): &store.Error{Reason: store.ReasonFailed, Err: errors.New("password hunter2")},
		guardedDetail: &locker.HeldError{LockInfo: store.LockInfo{State: store.LockHeld, Guarded: true}},
	} {
		if got := problemOf(err).Detail; got != want {
			t.Errorf("detail of %q = %q, want %q", err, got, want)
		}
	}
}

// In the last millisecond of a TTL, Redis refuses the lock, but reports that no time is left.
func TestRefusalByAnExpiringHolderHasAReason(t *testing.T) {
	refusal := &locker.HeldError{LockInfo: store.LockInfo{State: store.LockFree, Token: store.TokenFromStore("holder")}}
	if got, want := problemOf(refusal).Detail, "its holder's TTL has just ended; retry"; got != want {
		t.Errorf("detail = %q, want %q", got, want)
	}
}

// Such a refusal has an expires_in_ms below the TTL, although the lock does not expire.
func TestRefusalByARenewedUnboundLockSaysHowItEnds(t *testing.T) {
	exclusive := store.LockInfo{State: store.LockHeld, Holder: &store.Holder{Pod: "web-0"}}
	semaphore := store.LockInfo{State: store.LockHeld, Limit: 2, HolderCount: 2}
	for want, refusal := range map[string]*locker.HeldError{
		"until a DELETE; without release-on-exit":   {LockInfo: exclusive, RenewedUntil: locker.UntilRelease},
		"until a DELETE or its max_hold; without":   {LockInfo: exclusive, RenewedUntil: locker.UntilReleaseOrMaxHold},
		"2 holders is reached; this sidecar renews": {LockInfo: semaphore, RenewedUntil: locker.UntilRelease},
	} {
		verify.Contains(t, "detail", problemOf(refusal).Detail, want)
	}
	verify.Equal(t, "detail for any other holder", problemOf(&locker.HeldError{LockInfo: exclusive}).Detail, "")
}
