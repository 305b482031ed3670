package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	robfig "github.com/robfig/cron/v3"
)

// field describes a field for error messages. The parser alone decides what is valid.
type field struct {
	name     string
	min, max int
	names    []string // of the values from min
}

var (
	dayNames   = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
	monthNames = []string{"jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"}

	fiveFields = []field{
		{"minute", 0, 59, nil},
		{"hour", 0, 23, nil},
		{"day of the month", 1, 31, nil},
		{"month", 1, 12, monthNames},
		{"day of the week", 0, 7, dayNames},
	}

	fullName = regexp.MustCompile(`\b(january|february|march|april|june|july|august|september|october|november|december|` +
		`sunday|monday|tuesday|wednesday|thursday|friday|saturday)\b`)
	quartzDay = regexp.MustCompile(`(?i)^(LW|L-\d+|(\d*|[a-z]{3})L|\d+W|\w+#\d)$`)
)

// parseFields parses five fields. Its error names the first invalid one.
func parseFields(fields []string) (*robfig.SpecSchedule, error) {
	if spec, ok := parseSpec(fields); ok {
		return spec, nil
	}

	for i, f := range fiveFields {
		if strings.Trim(fields[i], ",") == "" {
			return nil, f.explain(fields[i])
		}
		for item := range strings.SplitSeq(fields[i], ",") {
			if _, ok := parseAlone(i, item); !ok && item != "" {
				return nil, f.explain(item)
			}
		}
	}
	return nil, fmt.Errorf("it matches no date: day of the month %q does not occur in month %q", fields[2], fields[3])
}

// parseSpec reports whether five fields are valid and have a tick.
func parseSpec(fields []string) (*robfig.SpecSchedule, bool) {
	fields = slices.Clone(fields)
	fields[3] = abbreviate(fields[3])
	fields[4] = replaceDaySeven(abbreviate(fields[4]))

	parsed, err := robfig.ParseStandard("CRON_TZ=UTC " + strings.Join(fields, " "))
	spec, ok := parsed.(*robfig.SpecSchedule)
	return spec, err == nil && ok && !spec.Next(time.Now()).IsZero()
}

// parseAlone parses the field at an index, with wildcards for the others.
func parseAlone(index int, text string) (*robfig.SpecSchedule, bool) {
	fields := []string{"*", "*", "*", "*", "*"}
	fields[index] = text
	return parseSpec(fields)
}

// abbreviate shortens the names of months and days to the three letters that the parser knows.
func abbreviate(text string) string {
	return fullName.ReplaceAllStringFunc(strings.ToLower(text), func(name string) string { return name[:3] })
}

// explain returns the error for a list item that the parser has refused.
func (f field) explain(item string) error {
	return fmt.Errorf("%s %q: %w", f.name, item, f.cause(item))
}

// tickAdvice follows the advice to check a date in the job. A retry or a late run can start on a
// later day. A job that asks the clock then does nothing, and that counts as a success.
const tickAdvice = " (LOCK_RUN_ID gives the tick in UTC; do not ask the clock)"

func (f field) cause(item string) error {
	if quartzDay.MatchString(item) {
		return errors.New("the characters L, W and # are not supported; schedule every possible day, and check the tick's date in the job" + tickAdvice)
	}

	values, stepText, hasStep := strings.Cut(item, "/")
	if step, err := strconv.Atoi(stepText); hasStep && (err != nil || step < 1) {
		return errors.New("the step after / must be a positive number")
	}
	for _, value := range strings.SplitN(values, "-", 2) {
		if err := f.checkValue(value); err != nil {
			return err
		}
	}
	return errors.New("the range ends before it starts; write two ranges, separated by a comma")
}

func (f field) checkValue(text string) error {
	number, err := strconv.Atoi(text)
	switch {
	case err == nil && f.min <= number && number <= f.max, slices.Contains(f.names, abbreviate(text)):
		return nil
	case strings.Trim(text, ",") == "":
		return errors.New("a value is missing, so it matches no date")
	case f.names != nil:
		return fmt.Errorf("%q is not a number from %d to %d, or a name such as %s", text, f.min, f.max, strings.ToUpper(f.names[1]))
	default:
		return fmt.Errorf("%q is not a number from %d to %d", text, f.min, f.max)
	}
}
