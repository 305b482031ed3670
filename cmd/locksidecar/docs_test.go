package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Users search the log for the messages that the manual lists. For a concatenated message, it lists
// the constant prefix.
func TestListedLogMessagesExist(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/operations.md")
	verify.NoError(t, err)

	var logged []string
	call := regexp.MustCompile(`\.(?:(?:Info|Warn|Error)\(|Log\([^"\n]*)"([^"]+)"`)
	for _, pattern := range []string{"*.go", "../../internal/*/*.go", "../../internal/*/*/*.go"} {
		sources, _ := filepath.Glob(pattern)
		for _, path := range slices.DeleteFunc(sources, regexp.MustCompile(`test(/\w+)?\.go$`).MatchString) {
			source, err := os.ReadFile(path)
			verify.NoError(t, err)
			for _, found := range call.FindAllStringSubmatch(string(source), -1) {
				logged = append(logged, found[1])
			}
		}
	}

	rows := regexp.MustCompile("(?m)^\\| (?:info|warn|error) \\| `([^`]+)` \\|").FindAllStringSubmatch(string(page), -1)
	verify.AtLeast(t, "listed messages", len(rows), 1)
	for _, row := range rows {
		if !slices.Contains(logged, row[1]) {
			t.Errorf("the manual lists %q, which is never logged", row[1])
		}
	}
}

// A claim's token is secret, because it is sufficient to release the lock.
func TestDocumentedRedisCommandsHideTokens(t *testing.T) {
	t.Parallel()
	r := redistest.Start(t)
	p := startOnRedis(t, r)
	p.want(201, "", "POST nightly-report")
	p.wait("nightly-report")
	page, err := os.ReadFile("../../docs/deploy/stores/redis-administration.md")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "## Inspect a lock with redis-cli")
	_, port, _ := strings.Cut(r.Addr(), ":")
	var out []byte
	for _, line := range regexp.MustCompile(`(?m)^redis-cli (.*)`).FindAllStringSubmatch(section, -1) {
		output, err := exec.CommandContext(t.Context(), "sh", "-c", "redis-cli -p "+port+" "+line[1]).CombinedOutput()
		if err != nil {
			t.Errorf("%s: %v\n%s", line[0], err, output)
		}
		out = append(out, output...)
	}
	if names := strings.Count(string(out), "ls1/"); names != 2 || regexp.MustCompile(`[A-Z2-7]{26}`).Match(out) {
		t.Errorf("output = %s, want the holder and the waiter without their tokens", out)
	}
}
