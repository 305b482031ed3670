package examples

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// turnOfAJob fails on the first host, so that the second takes over.
const turnOfAJob = `#!/bin/sh
mkdir running || echo overlap >>turns
echo "$LOCKSIDECAR_HOLDER" >>turns
sleep 0.1
rmdir running
[ "$(wc -l <turns)" -gt 1 ]`

// Two hosts start their job together after each step of an upgrade and of a rollback.
func TestHostsOfTheLatestReleaseUpgradeAndRollBack(t *testing.T) {
	t.Parallel()
	release := sidecartest.LatestRelease()
	oldBinary, err := release.Build()
	verify.NoError(t, err)
	newBinary := sidecartest.Binary(t)

	h := newJobHosts(t, noPing)
	oldBlock := func(page, text string) string {
		content, err := os.ReadFile(filepath.Join(release.SourceDir(), page))
		verify.NoError(t, err)
		old := jobHosts{t: t}
		for _, block := range regexp.MustCompile(codeBlock).FindAllStringSubmatch(string(content), -1) {
			old.blocks = append(old.blocks, h.adapt.Replace(block[2]))
		}
		return old.block(text)
	}
	h.run("host-a", "rm "+settingsFile+"\n"+oldBlock(hostsPage, "umask"), 0)
	h.install("report.sh", turnOfAJob)

	// Each host has a directory, which stands for its /usr/local/bin.
	setUp := func(host, binary string, block func(text string) string) {
		h.run(host, "mkdir -p "+host+"; ln -sf "+shellQuote(binary)+" "+host+"/locksidecar", 0)
		h.install(host+"/job", strings.Replace(block(noPing), shellQuote(newBinary), "locksidecar", 1))
		h.install(host+"/monitor", "#!/bin/sh\n"+block("--grace"))
		h.install(host+"/forget", "#!/bin/sh\n"+strings.Replace(block("locksidecar break"), "&&\nnightly-report", "", 1))
	}
	oldGuide := func(text string) string { return oldBlock(jobsGuide, text) }
	on := func(host, command string) string {
		return "PATH=$PWD/" + host + ":$PATH LOCKSIDECAR_HOLDER=" + host + " " + command
	}

	setUp("host-b", oldBinary, oldGuide)
	for i, step := range []struct {
		host, binary string
		guide        func(string) string
	}{
		{"host-a", oldBinary, oldGuide},
		{"host-a", newBinary, oldGuide}, {"host-a", newBinary, h.block},
		{"host-b", newBinary, oldGuide}, {"host-b", newBinary, h.block},
		{"host-a", newBinary, oldGuide}, {"host-a", oldBinary, oldGuide},
		{"host-b", newBinary, oldGuide}, {"host-b", oldBinary, oldGuide},
	} {
		t.Logf("step %d", i)
		setUp(step.host, step.binary, step.guide)
		h.run("", ": >turns; "+on("host-a", "job & ")+on("host-b", "job & ")+"wait", 0)

		// Both hosts must see the success. Each start is late.
		for _, host := range []string{"host-a", "host-b"} {
			verify.Contains(t, "a repeated start", h.run(host, on(host, "job"), exitLateSkip), "skipped")
			h.run(host, on(host, "monitor"), 0)
		}
		verify.Equal(t, "the turns", h.run("", "sort turns", 0), "host-a\nhost-b\n")
		h.run(step.host, on(step.host, "forget"), 0)
	}
}
