package docs

import (
	"regexp"
	"testing"
)

// Readers take max_hold for a limit that applies only after a crash, and then get two holders.
func TestExamplesOfMaxHoldSayThatItEndsHealthyWork(t *testing.T) {
	example := regexp.MustCompile(`(?i)max[_-]?hold(ms)?(\(|(=|: |,? )\d)\S*`)

	// The word alone would also match Compose's service_healthy, or "a healthy store".
	warning := regexp.MustCompile(`(?i)max[_-]?hold.*\b(also|even)\b[^.\n]* healthy\b`)
	commentBreak := regexp.MustCompile(`\n *# `)

	examples := 0
	for name, text := range readFiles(t, ".md", ".yaml", ".sh", ".txt") {
		if regexp.MustCompile(`^(test|e2e)/|/ci/`).MatchString(name) {
			continue
		}
		if shown := example.FindString(text); shown != "" {
			examples++
			if !warning.MatchString(commentBreak.ReplaceAllString(text, " ")) {
				t.Errorf("%s shows %q, but does not say that it also ends the lock of healthy work", name, shown)
			}
		}
	}
	if examples == 0 {
		t.Error("found no example of max_hold")
	}
}
