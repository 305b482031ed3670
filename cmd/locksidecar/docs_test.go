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
)

// docs/log.md must list exactly the messages in the source. For a concatenated
// message, it lists the constant prefix.
func TestEveryLogLineIsExplained(t *testing.T) {
	page, err := os.ReadFile("../../docs/log.md")
	if err != nil {
		t.Fatal(err)
	}

	explained := make(map[string]bool) // true once found in the source
	for _, row := range regexp.MustCompile("(?m)^\\| \\w+ \\| `([^`]+)` \\|").FindAllSubmatch(page, -1) {
		explained[string(row[1])] = false
	}

	call := regexp.MustCompile(`\.(?:(?:Info|Warn|Error)\(|Log\([^"\n]*)"([^"]+)"`)
	for _, pattern := range []string{"*.go", "../../internal/*/*.go", "../../internal/*/*/*.go"} {
		sources, _ := filepath.Glob(pattern)
		for _, path := range slices.DeleteFunc(sources, regexp.MustCompile(`test(/\w+)?\.go$`).MatchString) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, found := range call.FindAllSubmatch(source, -1) {
				line := string(found[1])
				if _, ok := explained[line]; !ok {
					t.Errorf("docs/log.md does not explain %q (%s)", line, path)
				}
				explained[line] = true
			}
		}
	}

	for line, written := range explained {
		if !written {
			t.Errorf("docs/log.md explains %q, which is never logged", line)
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
