package compatibility

import (
	"regexp"
	"slices"
	"testing"
)

// A fact is one line that describes behaviour a program can depend on, such as
// "GET /locks/k: status 404". Every fact of the latest release must also be a fact of the
// current version, which may add more.

// compareFacts collects the facts of both versions, and checks that none was lost.
func compareFacts(t *testing.T, collect func(v *version) []string) {
	t.Helper()
	checkPreserved(t, collect(latest), collect(current))
}

// checkPreserved checks that each of the variants has the released facts. Only the test's
// [differences] may be missing, and each of those must be missing from a variant.
func checkPreserved(t *testing.T, released []string, variants ...[]string) {
	t.Helper()
	if len(released) == 0 {
		t.Error("got no facts for the release, want at least one")
	}

	var missing []string
	for _, fact := range released {
		if slices.ContainsFunc(variants, func(facts []string) bool { return !slices.Contains(facts, fact) }) {
			missing = append(missing, fact)
		}
	}

	for _, d := range differences {
		if !d.appliesTo(t) {
			continue
		}

		isIntended := anchored(d.fact).MatchString
		if !slices.ContainsFunc(missing, isIntended) {
			t.Errorf("the difference %s (%s) does not occur, or is listed twice; remove it", d.fact, d.step)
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
