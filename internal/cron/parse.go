// Package cron computes the ticks of a cron expression. It starts nothing.
//
// A start that is not at a tick counts for the previous one, and may be skipped. Where
// schedulers disagree, a schedule therefore has the ticks of all of them. The exception
// is the repeated hour at the end of daylight saving time; see [Schedule.Next].
package cron

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // many images have no time zone database

	robfig "github.com/robfig/cron/v3" // the parser of the CronJob controller

	"github.com/locksidecar/locksidecar/internal/base/usertext"
)

// Parse parses five fields or a name such as @daily, optionally after CRON_TZ=ZONE or
// TZ=ZONE. The default zone is UTC, so that all hosts compute the same ticks.
func Parse(expression string) (*Schedule, error) {
	words := unquote(strings.Fields(expression))
	zone, fields, err := cutZone(words)
	if err != nil {
		return nil, err
	}

	zonePrefix := ""
	if len(fields) < len(words) {
		zonePrefix = words[0] + " "
		fields = unquote(fields)
	}
	s := &Schedule{text: zonePrefix + strings.Join(fields, " "), zone: zone}

	switch {
	case len(fields) == 0:
		err = errors.New(`the schedule is missing; write five fields such as "CRON_TZ=UTC 0 9 * * 1-5", or a name such as @daily`)
	case strings.EqualFold(fields[0], "@every"):
		s.interval, err = parseInterval(strings.Join(fields[1:], " "))
	case strings.HasPrefix(fields[0], "@"):
		s.wallTicks, err = parseName(fields)
	case len(fields) == 5:
		s.wallTicks, err = parseFields(fields)
	default:
		err = explainFieldCount(zonePrefix, fields)
	}
	if err != nil {
		return nil, err
	}

	s.fixedTime = isFixedTime(fields)
	return s, nil
}

// unquote removes a pair of quotes around all fields, which an environment file can leave.
func unquote(fields []string) []string {
	text := strings.Join(fields, " ")
	if len(text) >= 2 && strings.ContainsAny(text[:1], `"'`) && strings.HasSuffix(text, text[:1]) {
		return strings.Fields(text[1 : len(text)-1])
	}
	return fields
}

// parseInterval parses the duration after @every.
func parseInterval(text string) (time.Duration, error) {
	// The CronJob controller accepts any duration in Go's format, and rounds it.
	if interval, err := time.ParseDuration(text); err == nil {
		return robfig.Every(interval).Delay, nil
	}

	interval, err := usertext.ParseDuration(text)
	if err != nil {
		return 0, fmt.Errorf("the interval of @every: %q is not a duration; write a number with its unit, such as 30s, 5m, 2h or 1d", text)
	}
	if interval < time.Second || interval%time.Second != 0 {
		return 0, fmt.Errorf("the interval of @every: %q must be a whole number of seconds, and at least 1s", text)
	}
	return interval, nil
}

// parseName parses a name such as @daily.
func parseName(fields []string) (robfig.Schedule, error) {
	name := strings.ToLower(fields[0])
	ticks, err := robfig.ParseStandard("CRON_TZ=UTC " + name)
	switch {
	case name == "@reboot":
		return nil, errors.New("@reboot has no ticks")
	case err != nil:
		return nil, fmt.Errorf("unknown name %q; use @hourly, @daily, @weekly, @monthly, @yearly or @every DURATION", fields[0])
	case len(fields) > 1:
		return nil, fmt.Errorf("nothing can follow %s; write CRON_TZ=ZONE at the start, and five fields for another time", name)
	}
	return ticks, nil
}

// cutZone returns the time zone of an expression, and its remaining fields.
// Go prefers the host's time zone database to the embedded one, even if it is out of date.
func cutZone(fields []string) (*time.Location, []string, error) {
	if len(fields) == 0 {
		return time.UTC, nil, nil
	}
	variable, name, _ := strings.Cut(fields[0], "=")
	if variable != "CRON_TZ" && variable != "TZ" {
		return time.UTC, fields, nil
	}

	// "" would mean UTC, and hide an unset shell variable. "Local" differs between hosts.
	name = strings.Trim(name, `"'`)
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" {
		return nil, nil, fmt.Errorf("unknown time zone %q; use a name such as Europe/Berlin", name)
	}
	return zone, fields[1:], nil
}

// replaceDaySeven rewrites the days of the week for the parser, whose week ends on
// Saturday. In a crontab, Sunday is also 7, and can end a range.
func replaceDaySeven(field string) string {
	items := strings.Split(strings.ToLower(field), ",")
	for i, item := range items {
		days, stepText, _ := strings.Cut(item, "/")
		firstText, last, _ := strings.Cut(days, "-")
		step, _ := strconv.Atoi(cmp.Or(stepText, "1"))
		first, err := strconv.Atoi(firstText)
		if err != nil {
			first = slices.Index(dayNames, firstText)
		}

		switch {
		case days == "7" || days == "7-7":
			items[i] = "0"
		case step > 0 && (last == "7" || last == "sun" && first > 0):
			items[i] = fmt.Sprintf("%s-6/%d", firstText, step)
			if (7-first)%step == 0 {
				items[i] += ",0"
			}
		}
	}
	return strings.Join(items, ",")
}

// isFixedTime reports whether a valid expression names times of day, as cron(8) defines
// that: neither its minute nor its hour starts with a wildcard.
func isFixedTime(fields []string) bool {
	if strings.HasPrefix(fields[0], "@") {
		return !strings.EqualFold(fields[0], "@hourly")
	}
	return !strings.ContainsAny(fields[0][:1]+fields[1][:1], "*?")
}
