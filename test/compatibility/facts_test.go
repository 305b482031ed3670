package compatibility

import (
	"regexp"
	"slices"
	"testing"
)

// A fact is one line that describes behaviour a program can depend on, such as
// "GET /locks/k: status 404". Every fact of a release must also be a fact of the
// current version, which may add more.

// intendedChanges lists the facts that were changed on purpose.
var intendedChanges = []struct {
	test   string // regular expression for the full test name
	fact   string // regular expression for the full fact
	reason string
}{
	{"TestSettings/0.1.0", `LOCKSIDECAR_(REDIS_RESTART_GUARD|REDIS_NODE_TIMEOUT|MAX_TTL) defaults to \w+`,
		"the default depends on other settings"},
	{`TestSettings/0\.[12]\.0`, `LOCKSIDECAR_STORE_TIMEOUT defaults to 300ms`,
		"the default is derived from each lock's TTL"},
	{`TestSettings/0\.[12]\.0`, `LOCKSIDECAR_MAX_(HELD|WAITERS) defaults to \d+`,
		"the default follows the memory limit, and is unchanged at 64Mi or more"},
	{"TestChartValues/0.1.0", `locksidecar(-lib)?: locks\.state\.enabled: true`,
		"the volume made kubectl drain refuse every pod with the sidecar"},
	{"TestChartValues/0.1.0", `locksidecar(-lib)?: resources\.burstable\.limits: \{memory: 64Mi\}`,
		"the limit was raised"},
	{"TestHTTPAPI/0.1.0", `\d+\. GET /locks\?all=%01: (code|type) = .*invalid_parameter`,
		"the route now accepts the parameter, so it reports an invalid value"},
	{`TestHTTPAPI/0\.[12]\.0`, `\d+\. chunked with Content-Length: .*`,
		"net/http lets Transfer-Encoding override Content-Length, as RFC 9112 allows"},
	{`TestHTTPAPI/0\.[1-6]\.0`, `\d+\. GET /( as text| as a stream: event: snapshot)?: (locks\.lost|lost\.matching) = 0`,
		"the status omitted a lost lock after its release, although the log and the metric counted it"},
	{"TestCommandsAndFlags/0.8.0", `schedule --attempts defaults to 0`,
		"the reference showed a default that the flag refuses; the flag itself is unchanged"},
}

// compareFacts collects the facts of a release and of the current version, and
// checks that none was lost.
func compareFacts(t *testing.T, old *version, collect func(v *version) []string) {
	t.Helper()
	checkPreserved(t, collect(old), collect(current))
}

func checkPreserved(t *testing.T, oldFacts, newFacts []string) {
	t.Helper()
	if len(oldFacts) == 0 {
		t.Error("got no facts for the release, want at least one")
	}
	missing := slices.DeleteFunc(slices.Clone(oldFacts), func(fact string) bool { return slices.Contains(newFacts, fact) })

	for _, change := range intendedChanges {
		if !anchored(change.test).MatchString(t.Name()) {
			continue
		}

		isIntended := anchored(change.fact).MatchString
		if !slices.ContainsFunc(missing, isIntended) {
			t.Errorf("intended change %q (%s) matches no difference; remove it", change.fact, change.reason)
		}
		missing = slices.DeleteFunc(missing, isIntended)
	}

	for _, fact := range missing {
		t.Errorf("true of the release but not of the current version: %s", fact)
	}
}

func anchored(pattern string) *regexp.Regexp {
	return regexp.MustCompile("^(?:" + pattern + ")$")
}

// findAll returns the first group of each match of pattern, in which ^ and $
// match at line boundaries.
func findAll(text, pattern string) []string {
	return expandAll(text, pattern, "$1")
}

// expandAll is like findAll, but returns template expanded for each match.
func expandAll(text, pattern, template string) []string {
	re := regexp.MustCompile("(?m)" + pattern)

	var found []string
	for _, match := range re.FindAllStringSubmatchIndex(text, -1) {
		found = append(found, string(re.ExpandString(nil, template, text, match)))
	}
	return found
}
