package api

import "time"

// SchedulesPath followed by a job's key is the route that says which of its ticks is due.
const SchedulesPath = "/schedules/"

// ScheduleNotePrefix starts the default note of a tick's done record. The expression follows.
const ScheduleNotePrefix = "cron "

const (
	// KeepAfterNextTick covers the hosts whose clocks are behind, and for which a tick is
	// therefore still the latest.
	KeepAfterNextTick = time.Hour

	// MaxKeep is the longest retention of a done record.
	MaxKeep = 366 * 24 * time.Hour
)

// TickRetention returns how long to keep a tick's done record.
func TickRetention(untilNextTick time.Duration) time.Duration {
	return min(max(0, untilNextTick), MaxKeep-KeepAfterNextTick) + KeepAfterNextTick
}

// Schedule is the response to GET and POST /schedules/{key}. It has either Due or SleepMS.
type Schedule struct {
	After   string   `json:"after"` // the parameter of the client's next request
	Due     *DueTick `json:"due,omitempty"`
	SleepMS int64    `json:"sleep_ms,omitempty"`
	Dropped string   `json:"dropped,omitempty"` // a warning for the client's log
}

// DueTick is a tick that the client should try to run.
type DueTick struct {
	ID     string `json:"id"`      // the run ID, which is the tick's time
	Note   string `json:"note"`    // the default note of KEY@ID
	WaitMS int64  `json:"wait_ms"` // for KEY@ID and KEY together
	KeepMS int64  `json:"keep_ms"` // for the done record and the last success

	Attempt int `json:"attempt,omitempty"` // the number of the attempt that a POST has recorded
}
