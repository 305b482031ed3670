package sidecartest

import (
	"regexp"
	"testing"
)

// A later commit with the same prefix makes an abbreviated hash ambiguous.
func TestReleasesHaveFullHashes(t *testing.T) {
	fullHash := regexp.MustCompile(`^[0-9a-f]{40}$`)
	for _, release := range Releases {
		if !fullHash.MatchString(release.Commit) {
			t.Errorf("commit of %s = %q, want all 40 digits", release.Version, release.Commit)
		}
	}
}
