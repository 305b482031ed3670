package cli

import (
	"fmt"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
)

// SchedulesTable lists scheduled jobs.
func SchedulesTable(schedules []api.ScheduleStatus) Table {
	t := Table{{"KEY", "STATE", "ATTEMPT", "LAST SUCCESS", "SUCCEEDED ON", "TOOK", "NEXT TICK", "SCHEDULE"}}
	for _, s := range schedules {
		var succeeded, host string
		switch {
		case s.LastSuccess != nil:
			succeeded = describeTime(s.LastSuccess.At.Time)
			host = s.LastSuccess.Host
		case s.State != api.ScheduleUnknown:
			succeeded = "none"
		}
		t = append(t, listRow(string(s.Key), describeState(s), describeAttempt(s), succeeded, host, describeDuration(s), describeTick(s.NextTick), s.Cron))
	}
	return t
}

// ScheduleTable describes one scheduled job, without its last success.
func ScheduleTable(s api.ScheduleStatus) Table {
	var t Table
	t.Add("state", Printable(describeState(s)))
	t.Add("cause", Printable(s.Error))
	t.Add("tick", describeTick(s.Tick))
	t.Add("attempt", Printable(describeAttempt(s)))

	switch s.State {
	case api.ScheduleFailed, api.ScheduleRetrying:
		t.Add("error", "see the application's log on "+Printable(s.AttemptPod))
	case api.ScheduleOverdue:
		t.Add("error", "see the application's log beside this sidecar, and on the other replicas")
	}

	t.Add("schedule", Printable(s.Cron))
	t.Add("next tick", describeTick(s.NextTick))
	return t
}

func describeState(s api.ScheduleStatus) string {
	switch {
	case s.Until != nil && s.State == api.SchedulePaused:
		return "paused until " + describeTime(s.Until.Time)
	case s.Until != nil && s.State == api.ScheduleRetrying:
		return "retrying at " + describeTime(s.Until.Time)
	case s.Holder != nil && s.Holder.Since != nil:
		return fmt.Sprintf("%s on %s for %s", s.State, s.Holder.Pod, duration.Format(time.Since(s.Holder.Since.Time)))
	}
	return string(s.State)
}

func describeAttempt(s api.ScheduleStatus) string {
	if s.Attempt == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d on %s", s.Attempt, s.Attempts, s.AttemptPod)
}

func describeDuration(s api.ScheduleStatus) string {
	if s.DurationMS == nil {
		return ""
	}
	return duration.Format(duration.Millis(*s.DurationMS))
}

func describeTick(id string) string {
	tick, err := time.Parse(time.RFC3339, id)
	if err != nil {
		return Printable(id)
	}
	return describeTime(tick)
}

// describeTime returns a time in UTC, and its distance from now.
func describeTime(t time.Time) string {
	const day = 24 * time.Hour

	ahead := time.Until(t)
	distance := duration.Format(ahead.Abs())
	if ahead.Abs() > 3*day {
		distance = fmt.Sprintf("%dd", ahead.Abs()/day)
	}

	if ahead > 0 {
		return fmt.Sprintf("%s (in %s)", t.UTC().Format(time.RFC3339), distance)
	}
	return fmt.Sprintf("%s (%s ago)", t.UTC().Format(time.RFC3339), distance)
}
