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
)

// Parse parses five fields or a name such as @daily, optionally after CRON_TZ=ZONE or
// TZ=ZONE. The default zone is UTC, so that all hosts compute the same ticks.
func Parse(expression string) (*Schedule, error) {
	fields := strings.Fields(expression)
	s := &Schedule{text: strings.Join(fields, " ")}

	var err error
	s.zone, fields, err = cutZone(fields)
	switch {
	case err != nil:
		return nil, err
	case len(fields) == 0:
		return nil, errors.New(`the schedule is missing; write five fields such as "0 9 * * 1-5", or a name such as @daily`)
	case fields[0] == "@reboot":
		return nil, errors.New("@reboot has no ticks")
	case len(fields) == 5:
		fields[4] = replaceDaySeven(fields[4])
	}

	s.wallTicks, err = robfig.ParseStandard("CRON_TZ=UTC " + strings.Join(fields, " "))
	if err != nil {
		return nil, err
	}
	if every, ok := s.wallTicks.(robfig.ConstantDelaySchedule); ok {
		s.interval = every.Delay
	}
	s.fixedTime = isFixedTime(fields)

	if s.wallTicks.Next(time.Now()).IsZero() {
		return nil, errors.New("it matches no date")
	}
	return s, nil
}

// cutZone returns the time zone of an expression, and its remaining fields.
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

var dayNames = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}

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
		return fields[0] != "@hourly"
	}
	return !strings.ContainsAny(fields[0][:1]+fields[1][:1], "*?")
}
