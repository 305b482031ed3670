package record

import "time"

// Deadline is the end of a period, written so that any process can evaluate it. All fields are
// microseconds. The package comment has the rules.
type Deadline struct {
	For int64 `json:"for"` // the length; Forever if it has none
	End int64 `json:"end"` // the writer's estimate, on the store's clock

	Latest int64 `json:"latest,omitempty"` // an upper bound of End, if a client relies on the period
	Wall   int64 `json:"wall,omitempty"`   // on the writer's own clock, if that must have passed too
}

const (
	// Forever is the length of a foreign value that has no TTL.
	Forever = -1

	// UnknownTime is a time that no clock reaches, so that only observation ends the period.
	UnknownTime = 1 << 60
)

// last returns the end of the period on whichever clock is furthest ahead.
func (d Deadline) last() int64 {
	if d.For == Forever {
		return UnknownTime
	}
	return max(d.End, d.Latest, d.Wall)
}

// present is what one process knows about the current time, in microseconds.
type present struct {
	earliest, latest int64 // bounds of the store's clock
	wall             int64 // this process's wall clock
	margin           int64 // Config.Margin

	ages map[Deadline]time.Duration // for how long this process has seen each deadline
}

// now estimates the store's clock. The process's own clock is more precise, and is used as far
// as the store does not contradict it.
func (p present) now() int64 { return min(max(p.wall, p.earliest), p.latest) }

// nowOr returns the process's own clock, or bound if the store contradicts it.
func (p present) nowOr(bound int64) int64 {
	if p.wall == p.now() {
		return p.wall
	}
	return bound
}

func (p present) hasOneClock() bool { return p.margin == 0 }

// reached returns a time that all relevant clocks have passed, less the margin.
func (p present) reached() int64 {
	if p.hasOneClock() {
		return p.earliest
	}
	return min(p.earliest, p.wall) - p.margin
}

// timeout returns a deadline whose early end cannot cause two holders.
func (p present) timeout(d time.Duration) Deadline {
	length := (max(d, time.Millisecond) + time.Microsecond - 1).Microseconds()
	return Deadline{For: length, End: p.now() + length}
}

// lease returns the deadline of a grant.
func (p present) lease(ttl time.Duration) Deadline {
	d := p.timeout(ttl)
	d.Latest = p.latest + d.For
	if !p.hasOneClock() {
		d.Wall = p.wall + d.For
	}
	return d
}

// minHold returns the deadline of a minimum hold. It has no margin, because the next run of a
// job may be due right after it.
func (p present) minHold(length time.Duration) Deadline {
	d := p.lease(length)
	if !p.hasOneClock() {
		d.End = p.nowOr(p.latest) + d.For
		d.Latest = 0
	}
	return d
}

// left returns the time after which this process treats the period as over, or 0.
func (p present) left(d Deadline) time.Duration { return p.leftAfter(d, 0) }

// leftAfter is like left, for a period that is longer by extra.
func (p present) leftAfter(d Deadline, extra time.Duration) time.Duration {
	byObservation := d.For - p.ages[d].Microseconds()
	return time.Duration(max(0, min(byObservation, p.leftByClocks(d))+extra.Microseconds())) * time.Microsecond
}

func (p present) leftByClocks(d Deadline) int64 {
	switch {
	case d.Latest != 0 && p.hasOneClock():
		return d.Latest - p.earliest
	case d.Latest != 0:
		return max(d.Latest-p.earliest, d.Wall-p.wall) + p.margin
	case d.Wall != 0:
		return max(d.End-p.nowOr(p.earliest), d.Wall-p.wall)
	default:
		return d.End - p.now()
	}
}
