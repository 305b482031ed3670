package cron

import (
	"strings"
	"time"

	robfig "github.com/robfig/cron/v3"
)

// Schedule is a parsed cron expression. Its methods return times in UTC.
type Schedule struct {
	text string
	zone *time.Location

	wallTicks robfig.Schedule // in readings of the zone's clock; nil for @every; see wallClock
	fixedTime bool
	interval  time.Duration // only for @every
}

// String returns the expression with single spaces, and without surrounding quotes.
func (s *Schedule) String() string { return s.text }

// NamesZone reports whether the expression starts with CRON_TZ or TZ.
func (s *Schedule) NamesZone() bool {
	return strings.HasPrefix(s.text, "CRON_TZ=") || strings.HasPrefix(s.text, "TZ=")
}

// In returns the same schedule in another time zone.
func (s *Schedule) In(zone *time.Location) *Schedule {
	moved := *s
	moved.zone = zone
	return &moved
}

// DiffersIn reports whether the schedule would have other ticks in another zone. It compares
// the year after from, because a zone can differ only in summer.
func (s *Schedule) DiffersIn(zone *time.Location, from time.Time) bool {
	// Frequent ticks are sampled. This step visits every hour, and each minute in turn.
	const minStep = 59 * time.Minute

	moved := s.In(zone)
	end := from.AddDate(1, 0, 0)
	for t := from; t.Before(end); {
		tick := s.Next(t)
		if !tick.Equal(moved.Next(t)) {
			return true
		}
		t = later(tick, t.Add(minStep))
	}
	return false
}

// Latest returns the latest tick that is not after t.
func (s *Schedule) Latest(t time.Time) time.Time {
	tick := s.Next(t)
	for back := time.Second; tick.After(t); back *= 2 {
		tick = s.Next(t.Add(-back))
	}

	for next := s.Next(tick); !next.After(t); next = s.Next(tick) {
		tick = next
	}
	return tick
}

// Next returns the first tick after t. The ticks of @every are the multiples of its
// interval since the Unix epoch.
//
// Changes of the zone's clock are handled as by cron(8). A fixed time of day has one tick:
// at the change if the clock skips it, and the first if the clock repeats it. Other
// schedules follow the clock, so they continue during a repeated hour.
func (s *Schedule) Next(t time.Time) time.Time {
	if s.interval > 0 {
		sinceTick := time.Duration(t.UnixNano()) % s.interval
		return t.Add(s.interval - sinceTick).UTC()
	}

	after := s.wallClock(t)
	if s.fixedTime {
		after = s.highestWallClock(t)
	}

	// Each iteration searches one period in which the zone's offset is constant.
	for from := t; ; {
		offset, end := s.offsetAt(from)
		tick := s.wallTicks.Next(after).Add(-offset)
		if end.IsZero() || tick.Before(end) {
			return later(tick, from).UTC()
		}

		from = end
		if !s.fixedTime {
			after = s.wallClock(from).Add(-time.Second)
		}
	}
}

// wallClock returns the reading of the zone's clock at t, as a time in UTC.
func (s *Schedule) wallClock(t time.Time) time.Time {
	offset, _ := s.offsetAt(t)
	return t.UTC().Add(offset)
}

// highestWallClock returns the highest reading of the zone's clock up to t.
func (s *Schedule) highestWallClock(t time.Time) time.Time {
	change, _ := t.In(s.zone).ZoneBounds()
	return later(s.wallClock(t), s.wallClock(change.Add(-time.Second)))
}

// offsetAt returns the zone's offset from UTC, and when it may change next. That time is
// zero if the offset is permanent.
func (s *Schedule) offsetAt(t time.Time) (offset time.Duration, end time.Time) {
	local := t.In(s.zone)
	_, seconds := local.Zone()
	_, end = local.ZoneBounds()

	// ZoneBounds can end a leap year one day early.
	if !end.IsZero() && !end.After(t) {
		end = end.Add(24 * time.Hour)
	}
	return time.Duration(seconds) * time.Second, end
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
