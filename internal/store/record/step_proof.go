package record

import (
	"slices"
	"time"
)

// A writer that waits behind readers gets no offer, so nothing would reveal its death while it
// keeps further readers out. The process of such a reader therefore asks the writers ahead of it
// for a proof of life. It reminds those that give none, and then skips them. If the store has
// become slow, the reminder shows that in time. A semaphore's waiter with a lower limit counts as
// a writer.
//
// Questions and reminders are entries of Record.Alive with these lengths.
const (
	askedTimeout    = 4 * time.Minute
	remindedTimeout = 3 * time.Minute
)

// Each of these takes effect at the next poll, and polls are 1.5 s apart. A dead writer is thus
// skipped after at most 7.8 s.
const (
	// The first writers answer sooner, which saves the later ones their writes.
	proofInterval      = 2 * time.Second
	laterProofInterval = 4 * time.Second

	remindAfter = 3300 * time.Millisecond
	skipAfter   = 2500 * time.Millisecond
)

// minTTLForProofs protects locks whose renewal cannot afford even the one conflict with the proof
// that reveals a slow store. Keeping them comes before passing a dead writer.
const minTTLForProofs = 6 * time.Second

// permitsProofs reports whether the store is fast enough for proofs of life. Otherwise silence
// proves nothing, or the answers would endanger the renewals.
//
// One slow call can make it return false for up to latencyMemory. During that time, readers can
// wait behind a dead writer, and this process's waiters can be overtaken.
func (s *step) permitsProofs() bool {
	isEndangered := func(h Holder) bool {
		return s.hasLittleTime(h) || h.mayRenew() && h.Until.For < minTTLForProofs.Microseconds()
	}
	return s.speed.slowest() <= slowCall && !slices.ContainsFunc(s.Holders, isEndangered)
}

func (s *step) isAsked(process string) bool {
	return s.Alive[process].For == askedTimeout.Microseconds() || s.isReminded(process)
}

func (s *step) isReminded(process string) bool {
	return s.Alive[process].For == remindedTimeout.Microseconds()
}

// entryAge returns the time since a process's entry in Record.Alive was written.
func (s *step) entryAge(process string) time.Duration {
	entry := s.Alive[process]
	return time.Duration(s.time.now()-(entry.End-entry.For)) * time.Microsecond
}

// writersAhead returns the other processes that alone keep a claim of this process from the lock.
func (s *step) writersAhead(me Waiter) (processes []string) {
	if !s.admits(me.Limit) {
		return nil
	}

	for _, w := range s.Queue {
		switch {
		case w.Token == me.Token:
			return processes
		case s.admits(w.Limit) || !s.isAlive(w):
		case w.Process == s.process:
			return nil
		case !slices.Contains(processes, w.Process):
			processes = append(processes, w.Process)
		}
	}
	return processes
}

// checkWritersAhead asks the writers that keep a claim out, or skips them.
func (s *step) checkWritersAhead(me Waiter) {
	if !s.permitsProofs() {
		return
	}

	for _, process := range s.writersAhead(me) {
		entry := s.Alive[process]
		age := s.entryAge(process)
		switch {
		case s.isReminded(process) && age < s.speed.sinceSlow:
			if age > skipAfter {
				s.skip(process)
				s.skipsWriter = true
			}
		case s.isReminded(process), s.isAsked(process) && age > remindAfter:
			s.ask(process, remindedTimeout)
		case s.isAsked(process): // it still has time to answer
		case age > proofInterval || me.Ticket > entry.End-entry.For:
			s.ask(process, askedTimeout)
		}
	}
}

func (s *step) ask(process string, length time.Duration) {
	s.setAlive(process, s.time.timeout(length))
	s.hasProof = true
}

// proveLife answers the question to this process. It also answers for the writers that keep out
// only claims that this process keeps out too. While a reader waits, the question stays open.
func (s *step) proveLife() {
	if !s.isAsked(s.process) {
		return
	}

	isReader := func(w Waiter) bool { return s.isAlive(w) && s.admits(w.Limit) }
	own := slices.IndexFunc(s.Queue, func(w Waiter) bool { return w.Process == s.process && !isReader(w) })
	if own < 0 {
		s.setAlive(s.process, s.time.timeout(processTimeout))
		return
	}

	first := own
	for first > 0 && !isReader(s.Queue[first-1]) {
		first--
	}

	interval := proofInterval
	if first > 0 {
		interval = laterProofInterval
	}
	reminded := s.isReminded(s.process)
	if s.entryAge(s.process) < interval && !reminded {
		return
	}

	s.hasProof = true
	s.mustAnswer = reminded && s.entryAge(s.process) < s.speed.sinceSlow
	answer := s.time.timeout(processTimeout)
	if slices.ContainsFunc(s.Queue[own:], isReader) && s.permitsProofs() {
		answer = s.time.timeout(askedTimeout)
	}
	for _, w := range s.Queue[first:] {
		isWriterEarlier := func(other Waiter) bool { return other.Process == w.Process && !isReader(other) }
		if s.isAsked(w.Process) && !slices.ContainsFunc(s.Queue[:first], isWriterEarlier) {
			s.setAlive(w.Process, answer)
		}
	}
}
