package examples

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// noPing is a URL that curl reads without a server.
const noPing = "file:///dev/null#"

func TestSettingsFileIsPrivateAndNeverReplaced(t *testing.T) {
	t.Parallel()
	h := newJobHosts(t, noPing)
	info, err := os.Stat(filepath.Join(h.bin, settingsFile))
	verify.NoError(t, err)
	verify.Equal(t, "the file's mode", info.Mode(), 0o600)

	h.run("host-a", "echo mine >"+settingsFile, 0)
	verify.Contains(t, "the second attempt", h.run("host-a", "! "+h.createSettings, 0), "exist")
	verify.Equal(t, "the file", h.run("host-a", "cat "+settingsFile, 0), "mine\n")
}

// The environment names a store, so a block that continued would work under another key prefix.
func TestJobBlocksFailWithoutTheirSettings(t *testing.T) {
	for _, shell := range shells {
		t.Run(shell[0], func(t *testing.T) {
			t.Parallel()
			h := newJobHosts(t, noPing)
			h.install("report.sh", "#!/bin/sh")
			h.install("nightly-report", h.block("reporting for"))
			h.run("host-a", "rm "+settingsFile, 0)

			interpreter := strings.Join(shell, " ")
			for _, text := range []string{"reporting for", noPing, "--grace", "locksidecar break"} {
				h.install("block", h.block(text))
				output := h.run("host-a", "! LOCKSIDECAR_REDIS_ADDRS="+h.redis+" "+interpreter+" block", 0)
				verify.Contains(t, "the output of the block with "+text, output, settingsFile)
			}
			verify.Equal(t, "keys of the job", h.run("host-a", "redis-cli -u redis://"+h.redis+" --scan --pattern '*report*'", 0), "")
		})
	}
}

// The settings file has a key prefix, and the existing job has none. The reader pastes
// blocks into a shell, which continues after an error.
func TestPastedBlocksKeepThePrefixOfAnExistingJob(t *testing.T) {
	t.Parallel()
	h := newJobHosts(t, noPing)
	settings := "LOCKSIDECAR_REDIS_ADDRS=" + h.redis
	h.install("nightly-report", regexp.MustCompile(`\n(exec .*)--env-file \S+`).ReplaceAllString(h.block("reporting for"), "\nexport "+settings+"\n$1"))
	verify.Contains(t, "the first start", h.run("host-a", "nightly-report", 0), "reporting for")

	pasted := "set +e\n" + h.block("--grace") + h.block("locksidecar break") + "nightly-report"
	if output := h.run("host-a", pasted, exitLateSkip); strings.Contains(output, "reporting for") {
		t.Errorf("the job ran again under the file's key prefix:\n%s", output)
	}

	// The guide advises a file of the job's own.
	h.run("host-a", "echo "+settings+" >job.env", 0)
	own := strings.NewReplacer(settingsFile, "job.env")
	h.run("host-a", own.Replace(h.block("--grace")), 0)
	verify.Contains(t, "the rerun", h.run("host-a", own.Replace(h.block("locksidecar break")), 0), "reporting for")
}

func TestMonitorOfANewJobAndOfAFailedRerun(t *testing.T) {
	t.Parallel()
	flag := findAll(t, jobsGuide, "passes after a failed rerun, unless `break` has `(.*?)`")[0][1]

	h := newJobHosts(t, noPing)
	monitor, rerun := h.block("--grace"), h.block("locksidecar break")
	h.install("nightly-report", h.block(noPing))
	h.run("monitor", monitor, 1)

	for flags, exitCode := range map[string]int{"": 0, flag: 1} {
		h.install("report.sh", "#!/bin/sh")
		h.run("host-a", "nightly-report", 0)
		h.run("monitor", monitor, 0)

		h.install("report.sh", "#!/bin/sh\nexit 3")
		h.run("host-a", strings.Replace(rerun, "--yes", "--yes "+flags, 1), 3)
		h.run("monitor", monitor, exitCode)
	}
}

// Two copies of a store's settings drift apart. The help's examples are independent of each other.
func TestNoPageSetsAStoreTwice(t *testing.T) {
	address := regexp.MustCompile(`LOCKSIDECAR_(?:\w+_ADDRS|POSTGRES_URL)=['"]?([^\s'"]+)`)
	found := 0
	verify.NoError(t, fs.WalkDir(os.DirFS(sidecartest.Root), "docs", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" || page == "docs/commands.md" {
			return err
		}
		seen := make(map[string]bool)
		for _, match := range address.FindAllStringSubmatch(readFile(t, page), -1) {
			if seen[match[1]] {
				t.Errorf("%s sets the store %s again, want it once", page, match[1])
			}
			seen[match[1]] = true
			found++
		}
		return nil
	}))
	verify.AtLeast(t, "addresses in the manual", found, 5)
}
