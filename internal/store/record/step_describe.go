package record

import (
	"cmp"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// grants implements [store.HolderReader.Holders].
func (s *step) grants() ([]store.Grant, error) {
	if s.hasNoTTL() {
		return nil, store.ErrKeyConflict
	}

	var grants []store.Grant
	for _, h := range s.Holders {
		grants = append(grants, s.describe(h))
	}
	store.SortGrants(grants)
	return grants, nil
}

func (s *step) describe(h Holder) store.Grant {
	g := store.Grant{
		State:     cmp.Or(h.Ended, store.LockHeld),
		Token:     store.TokenFromStore(h.releaseToken()),
		Fence:     h.Fence,
		Limit:     h.Limit,
		ExpiresIn: s.time.left(h.Until),
	}
	if pod, _, _ := store.ReadValue(h.Token); pod != "" {
		g.Holder = &store.Holder{Pod: pod, Note: h.Note}
		if h.Since != 0 {
			g.Holder.Since = time.UnixMicro(h.Since)
		}
	}
	return g
}

// info implements [store.Store.Inspect].
func (s *step) info() store.LockInfo {
	info := store.LockInfo{State: store.LockFree, QueueLength: s.countWaiters(s.Queue)}
	occupants := s.occupants()
	if len(occupants) == 0 {
		return info
	}
	if s.hasNoTTL() {
		info.State = store.LockUnknown
		info.Token = store.TokenFromStore(s.Holders[0].Token)
		return info
	}

	first := s.firstToEnd(occupants)
	info.State = first.State
	info.Token = first.Token
	info.Holder = first.Holder
	info.ExpiresIn = first.ExpiresIn
	info.Guarded = len(occupants) > len(s.Holders)

	info.Limit = first.Limit
	for _, h := range occupants {
		info.Limit = min(info.Limit, h.Limit)
		if h.Ended == "" {
			info.State = store.LockHeld
		}
	}
	if info.Limit != store.Exclusive {
		info.HolderCount = len(occupants)
	}
	return info
}

// firstToEnd describes the occupant that will probably make room first. A guarded one has no
// deadline, and can do so at any moment.
func (s *step) firstToEnd(occupants []Holder) store.Grant {
	if guarded := occupants[len(s.Holders):]; len(guarded) > 0 {
		g := s.describe(guarded[0])
		g.State = store.LockHeld
		g.ExpiresIn = 0
		return g
	}

	return s.describe(slices.MinFunc(occupants, func(a, b Holder) int {
		return cmp.Compare(s.time.left(a.Until), s.time.left(b.Until))
	}))
}
