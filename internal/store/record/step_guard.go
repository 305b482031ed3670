package record

import (
	"slices"
	"time"
)

// A transaction that guards a grant keeps it in effect after it has ended. Such a grant stays
// in Record.Former until a write that adds a holder has proved it unguarded. Each write first
// assumes that none is guarded. If the backend contradicts that, the step is repeated, and
// counts the guarded ones as holders.

// removeHolders removes the holders that match.
func (s *step) removeHolders(matches func(Holder) bool) {
	s.Holders = slices.DeleteFunc(s.Holders, func(h Holder) bool {
		if !matches(h) {
			return false
		}
		if s.guards && h.Fence > 0 {
			s.Former = append(s.Former, h)
		}
		return true
	})
}

// dropUnguarded removes the former holders that are not known to be guarded.
func (s *step) dropUnguarded() {
	s.Former = slices.DeleteFunc(s.Former, func(h Holder) bool {
		if s.isGuarded(h) {
			return false
		}
		s.unguarded = append(s.unguarded, h.Fence)
		return true
	})
}

func (s *step) isGuarded(h Holder) bool { return slices.Contains(s.guarded, h.Fence) }

// occupants returns the holders, followed by the former holders that are known to be guarded.
func (s *step) occupants() []Holder {
	occupants := slices.Clip(s.Holders)
	for _, h := range s.Former {
		if s.isGuarded(h) {
			occupants = append(occupants, h)
		}
	}
	return occupants
}

// guardables returns Write.Grants.
func (s *step) guardables() (grants []Guardable) {
	for _, h := range s.Former {
		grants = append(grants, Guardable{Fence: h.Fence})
	}
	for _, h := range s.Holders {
		switch {
		case h.Fence == 0:
		case h.Ended != "":
			grants = append(grants, Guardable{Fence: h.Fence})
		default:
			grants = append(grants, Guardable{Fence: h.Fence, Until: time.UnixMicro(h.Until.Latest)})
		}
	}
	return grants
}
