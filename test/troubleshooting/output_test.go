package troubleshooting

import (
	"regexp"
	"strings"
	"testing"
)

// variables are the parts of an output that differ between runs or stores. The first group
// of each pattern is kept.
var variables = []*regexp.Regexp{
	regexp.MustCompile(`()\d{4}-\d\d-\d\dT[\d:.]+Z`),
	regexp.MustCompile(`(sidecar uses: ).*`),
	regexp.MustCompile(`()\b(?:127\.0\.0\.1|localhost):\d+`),
	regexp.MustCompile(`((?:still trying|store): the store ).*; check that .*`),
	regexp.MustCompile(`(CRON_TZ=UTC 0 )\d+`),
	regexp.MustCompile(`(exec-)\d+-\w{4}`),
	regexp.MustCompile(`(renewals +)\d+`),
	regexp.MustCompile(`()\b(?:[\d.]+(?:h|ms|m|s))+\b`),
}

// identifier matches a process ID or a fencing token, which later commands can use.
var identifier = regexp.MustCompile(`(PID |backend\()(\d+)|\b(\d{16})\b`)

// normalize replaces the variable parts and the alignment of an output. It also returns its identifiers.
func normalize(output string) (text string, identifiers []string) {
	for _, match := range identifier.FindAllStringSubmatch(output, -1) {
		identifiers = append(identifiers, match[2]+match[3])
	}

	output = identifier.ReplaceAllString(output, "${1}…")
	for _, variable := range variables {
		output = variable.ReplaceAllString(output, "${1}…")
	}

	var lines []string
	for line := range strings.Lines(strings.TrimSpace(output)) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return strings.Join(lines, "\n"), identifiers
}

func TestNormalizeKeepsWhatMatters(t *testing.T) {
	got, identifiers := normalize("holder   shop/web-1\nprocess  PID 7\nfree in  1m2.5s\nholders  2 (limit 2)\n")
	if want := "holder shop/web-1\nprocess PID …\nfree in …\nholders 2 (limit 2)"; got != want {
		t.Errorf("text = %q, want %q", got, want)
	}
	if len(identifiers) != 1 || identifiers[0] != "7" {
		t.Errorf("identifiers = %q, want 7", identifiers)
	}
}
