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

// Each entry adds a build and a run on every store to the compatibility suite.
func TestEachEarlierReleaseHasANewFormat(t *testing.T) {
	for _, release := range Releases {
		if release.Formats == "" && release != LatestRelease() {
			t.Errorf("%s has no new stored format and is not the latest release; remove it", release.Version)
		}
	}
}
