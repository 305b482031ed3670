package cron

import (
	"errors"
	"fmt"
	"strings"

	robfig "github.com/robfig/cron/v3"
)

// explainFieldCount returns the error for an expression that does not have five fields.
// Six are never accepted: Spring adds seconds at the start, and AWS a year at the end.
func explainFieldCount(zonePrefix string, fields []string) error {
	count := fmt.Sprintf("it has %d fields instead of 5", len(fields))
	if len(fields) == 1 {
		count = "it has 1 field instead of 5"
	}

	text := strings.Join(fields, " ")
	switch {
	case strings.Contains(text, "TZ="):
		return fmt.Errorf("%s; write CRON_TZ=ZONE once, at the start", count)
	case strings.Contains(text, ", ") || strings.Contains(text, " ,"):
		return fmt.Errorf("%s; remove the space beside the comma", count)
	case len(fields) != 6 && len(fields) != 7:
		return fmt.Errorf("%s; write the minute, hour, day of the month, month and day of the week, or a name such as @daily", count)
	case len(fields) == 6 && (fields[2] == "?" || fields[4] == "?"): // only a day can be "?"
		return fmt.Errorf("%s; if the last is the year, as in AWS, remove it, and write days of the week as names", count)
	}

	equivalent, err := withoutSeconds(fields)
	if err != nil {
		return fmt.Errorf("%s; if the first is seconds, there is no equivalent: %w", count, err)
	}
	return fmt.Errorf("%s; if the first is seconds, write %q", count, zonePrefix+equivalent)
}

// withoutSeconds translates six or seven fields that start with the second, as in Spring, Quartz
// and node-cron. It refuses what those schedulers read differently from each other.
func withoutSeconds(fields []string) (string, error) {
	seconds, ok := parseAlone(0, fields[0]) // seconds have the range of minutes
	if !ok {
		return "", fmt.Errorf("second %q is not a value, range or list from 0 to 59", fields[0])
	}
	rest, err := parseFields(fields[1:6])
	if err != nil {
		return "", err
	}

	day, weekday := fields[3], fields[5]
	hasYear := len(fields) == 7
	mayBeQuartz := day == "?" || hasYear
	switch {
	case hasYear && fields[6] != "*":
		return "", fmt.Errorf("year %q is not supported; remove it, and check the tick's year in the job%s", fields[6], tickAdvice)
	case !isWildcard(day) && !isWildcard(weekday):
		return "", errors.New("schedulers disagree on whether both the day of the month and the day of the week must match; " +
			"keep one, and check the tick's date in the job" + tickAdvice)
	case strings.Contains(weekday, "/") || mayBeQuartz && strings.ContainsAny(weekday, "01234567"):
		return "", errors.New("day of the week 1 is Monday in Spring, but Sunday in Quartz; write names without a step, such as MON-FRI")
	}

	switch interval := secondsInterval(seconds.Minute); {
	case interval == 60:
		return strings.Join(fields[1:6], " "), nil
	case interval > 0 && matchesEveryMinute(rest):
		return fmt.Sprintf("@every %ds", interval), nil
	default:
		return "", errors.New("five fields have ticks only at second 0, and @every only at all multiples of one interval; " +
			"remove the first field to run at second 0, or use @every")
	}
}

func isWildcard(text string) bool { return text == "*" || text == "?" }

// wildcardBit is how the parser marks a set of values that was written as a wildcard.
const wildcardBit = 1 << 63

func sameValues(a, b uint64) bool { return a|wildcardBit == b|wildcardBit }

// secondsInterval returns the divisor of 60 whose multiples are the given set, or 0.
func secondsInterval(seconds uint64) int {
	for _, interval := range []int{1, 2, 3, 4, 5, 6, 10, 12, 15, 20, 30, 60} {
		multiples, _ := parseAlone(0, fmt.Sprintf("*/%d", interval))
		if sameValues(seconds, multiples.Minute) {
			return interval
		}
	}
	return 0
}

func matchesEveryMinute(spec *robfig.SpecSchedule) bool {
	all, _ := parseAlone(0, "*")
	return sameValues(spec.Minute, all.Minute) && sameValues(spec.Hour, all.Hour) &&
		sameValues(spec.Dom, all.Dom) && sameValues(spec.Month, all.Month) && sameValues(spec.Dow, all.Dow)
}
