package job

import (
	"fmt"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/job/cron"
)

const (
	// maxEarlyStart allows for a clock that is behind the scheduler's.
	maxEarlyStart = 5 * time.Second

	// Without --max-delay, a start is on time for a quarter of the time between two ticks, within
	// these limits. The lower one is under a minute, so that a crontab with additional minutes shows.
	minOnTime = 45 * time.Second
	maxOnTime = 2 * time.Minute

	// The offsets from UTC that a scheduler's time zone is assumed to have.
	minZoneOffset  = -12 * time.Hour
	maxZoneOffset  = 14 * time.Hour
	zoneOffsetStep = 30 * time.Minute
)

const (
	zoneAdvice  = "put the scheduler's zone before the expression, as in CRON_TZ="
	exampleZone = "Europe/Berlin"
)

// zoneNameOrExample returns the name of the host's zone, which Go knows only if TZ contains it.
func zoneNameOrExample(host *time.Location) string {
	name := host.String()
	if name == "Local" || strings.HasPrefix(name, "/") {
		return exampleZone
	}
	return name
}

// tickOfStart returns the latest tick, or the next one if that is imminent.
func tickOfStart(schedule *cron.Schedule, began time.Time) time.Time {
	latest := schedule.Latest(began)
	next := schedule.Next(began)
	if next.Sub(began) <= min(maxEarlyStart, next.Sub(latest)/12) {
		return next
	}
	return latest
}

// fitsTick reports whether a start is on time for a tick of the schedule.
func (r *runID) fitsTick(schedule *cron.Schedule, began time.Time) bool {
	tick := tickOfStart(schedule, began)
	if r.maxDelay != nil {
		return began.Sub(tick) <= *r.maxDelay
	}

	onTime := min(max(schedule.Next(tick).Sub(tick)/4, minOnTime), maxOnTime)
	return began.Sub(tick) <= onTime
}

// isLate reports whether a start was not close to its tick. It is false for --id.
func (r *runID) isLate(began time.Time) bool {
	return r.schedule != nil && !r.fitsTick(r.schedule, began)
}

// lateStart describes a start that was not close to its tick.
type lateStart struct {
	explanation string
	mustNotSkip bool // it is probably meant for another tick, which a skip would lose
}

// judgeLateStart explains why a start may be late. host is the host's time zone. doneBegan is
// when the tick's successful run began, or zero.
func (r *runID) judgeLateStart(began, doneBegan time.Time, host *time.Location) lateStart {
	delay := fmt.Sprintf("this start began %s after that tick", duration.Format(began.Sub(r.tick)))

	switch {
	case r.schedule.DefaultsToUTC() && r.fitsTick(r.schedule.In(host), began):
		return lateStart{delay + ", but on time in the host's time zone; --cron is in UTC, so " + zoneAdvice + zoneNameOrExample(host), true}
	case r.maxDelay != nil:
		return lateStart{fmt.Sprintf("%s, later than --max-delay (%s), so check the expression and time zone (CRON_TZ) of --cron",
			delay, duration.Format(*r.maxDelay)), true}
	case r.schedule.DefaultsToUTC() && r.areTwoTicksInSomeZone(doneBegan, began):
		return lateStart{delay + ", but in another time zone it is on time for a later tick; --cron is in UTC, so " + zoneAdvice + exampleZone, true}
	}
	return lateStart{delay + ", so if a scheduler started it, check the expression and time zone (CRON_TZ) of --cron, or set --max-delay", false}
}

// areTwoTicksInSomeZone finds a scheduler whose zone is not the host's, such as a CronJob's. One
// start can fit some zone by chance, so both must fit the same zone, with different ticks.
func (r *runID) areTwoTicksInSomeZone(first, second time.Time) bool {
	if first.IsZero() {
		return false
	}

	for offset := minZoneOffset; offset <= maxZoneOffset; offset += zoneOffsetStep {
		schedule := r.schedule.In(time.FixedZone("", int(offset.Seconds())))
		tick := tickOfStart(schedule, first)

		// The store notes the first start only when it acquires the lock.
		firstFits := r.fitsTick(schedule, first) || first.Sub(tick) < time.Minute
		if firstFits && r.fitsTick(schedule, second) && tickOfStart(schedule, second).After(tick) {
			return true
		}
	}
	return false
}
