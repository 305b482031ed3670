package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cron"
	"github.com/locksidecar/locksidecar/internal/schedule"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	maxCronLength = 512

	defaultRetryDelay = 10 * time.Second
	maxRetryDelay     = 24 * time.Hour
)

var (
	scheduleParams = []string{"cron", "after", "max_delay", "attempts", "retry_delay", "tick", "ttl", "max_hold", "note"}
	attemptsRange  = fmt.Sprintf("must be an integer from 1 to %d", schedule.MaxAttempts)
)

// getSchedule serves GET and HEAD /schedules/{key}.
func (h *handler) getSchedule(w http.ResponseWriter, r *http.Request, in *input) error {
	query := h.scheduleQuery(in)
	if in.err != nil {
		return in.err
	}

	response, err := h.Schedules.Check(r.Context(), query)
	if err != nil {
		return err
	}
	response.Attempts = query.Attempts
	return respond(w, r, http.StatusOK, response)
}

// startAttempt serves POST /schedules/{key}.
func (h *handler) startAttempt(w http.ResponseWriter, r *http.Request, in *input) error {
	query := h.scheduleQuery(in)
	if !in.has("tick") {
		in.invalid("tick", "is required")
	}
	if in.err != nil {
		return in.err
	}

	response, err := h.Schedules.StartAttempt(r.Context(), query, h.ttl(in, h.DefaultTTL))
	if err != nil {
		return err
	}
	response.Attempts = query.Attempts
	return respond(w, r, http.StatusOK, response)
}

// listSchedules serves GET and HEAD /schedules. One complete list is read at a time, so that
// several observers do not add up.
func (h *handler) listSchedules(w http.ResponseWriter, r *http.Request, in *input) error {
	key, _ := in.lookup("key")
	if in.err != nil {
		return in.err
	}

	if key == "" {
		if err := h.jobLists.acquire(r.Context()); err != nil {
			return err
		}
		defer h.jobLists.release()
	}

	list := api.ScheduleList{Schedules: []api.ScheduleStatus{}}
	for _, s := range h.Schedules.List(r.Context(), store.Key(key)) {
		if s.Success != nil {
			s.LastSuccess = new(h.wireSuccess(s.Success))
		}
		if s.Err != nil {
			cause := problemOf(s.Err)
			s.Error = strings.TrimSuffix(cause.Title+": "+cause.Detail, ": ")
		}
		list.Schedules = append(list.Schedules, s.ScheduleStatus)
	}
	return respond(w, r, http.StatusOK, list)
}

func (h *handler) scheduleQuery(in *input) schedule.Query {
	query := schedule.Query{
		Key:      in.key,
		Cron:     in.cron(),
		After:    in.time("after"),
		MaxDelay: in.duration("max_delay", 0, time.Second, maxHoldLimit),

		Attempts:   int(in.integer("attempts", api.DefaultAttempts, 1, schedule.MaxAttempts, attemptsRange)),
		RetryDelay: in.duration("retry_delay", defaultRetryDelay, time.Second, maxRetryDelay),
		HeldTick:   in.time("tick"),
	}
	h.checkRunnable(in, query.Attempts)
	return query
}

// checkRunnable finds now what would make the acquisitions fail at the first tick.
func (h *handler) checkRunnable(in *input, attempts int) {
	h.ttl(in, h.DefaultTTL)
	in.duration("max_hold", 0, 0, maxHoldLimit)
	in.note()

	if _, err := store.AttemptKey(in.key, time.Now(), attempts); err != nil {
		in.fail("invalid_key", "", "the key is too long for the records of attempts: "+err.Error())
	}
	if h.MaxWait == 0 {
		in.fail("invalid_wait", "", "a schedule must wait for its locks, but LOCKSIDECAR_MAX_WAIT disables waiting")
	}
}

// cron returns the parameter cron, which is required. Its fields may be separated by any white space.
func (in *input) cron() *cron.Schedule {
	expression, _ := in.lookup("cron")
	if len(expression) > maxCronLength {
		in.invalid("cron", fmt.Sprintf("is longer than %d bytes", maxCronLength))
		return nil
	}

	parsed, err := cron.Parse(expression)
	if err != nil {
		in.invalid("cron", fmt.Sprintf("%q is not a valid expression: %s", expression, api.Printable(err.Error())))
	}
	return parsed
}

// time returns a time in the format of a tick's ID, or zero.
func (in *input) time(name string) time.Time {
	text, ok := in.lookup(name)
	if !ok {
		return time.Time{}
	}

	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.Unix() < 0 {
		in.invalid(name, "must be a time since 1970, such as 2026-01-31T03:00:00Z")
	}
	return t
}
