package examples

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var httpOnLock = regexp.MustCompile(`(?s)(curl|wget).*/locks/|/locks/.*(curl|wget)`)

// Readers save these scripts, so each must be safe with two copies, after a crash and without its store.
func TestCurlSnippets(t *testing.T) {
	for _, page := range pages() {
		for _, block := range readBlocks(t, page) {
			if httpOnLock.MatchString(block.code) && !isWrapper(block.code) && !hasOwnTest(t, page, block.code) {
				t.Errorf("%s has a script under %q that takes no command:\n%s", page, block.section, block.code)
			}
		}
	}

	for source, w := range manualWrappers(t) {
		code := w.asScript(t, []string{"sh"})
		tests := map[string]func(snippet){
			"copies take turns":       snippet.takesTurns,
			"fails without its store": snippet.failsWithoutStore,
		}
		if lifetime.MatchString(code) {
			tests["late copy leaves the next one held"] = snippet.releasesOnlyOwnLock
			tests["crash frees the lock"] = snippet.freesLockAfterCrash
		} else {
			tests["long work keeps the lock"] = snippet.keepsLockDuringLongWork
			tests["loss is a failure"] = snippet.failsAfterLoss
			tests["failed work is a failure"] = snippet.releasesAfterFailedWork
			tests["crash with release-on-exit frees the lock"] = snippet.freesLockWithContainer
		}

		for name, test := range tests {
			t.Run(source+"/"+name, func(t *testing.T) {
				t.Parallel()
				test(newSnippet(t, code))
			})
		}
	}
}

// hasOwnTest reports whether a block is a transcript that TestBareCalls runs.
func hasOwnTest(t *testing.T, page, code string) bool {
	t.Helper()
	return page == "README.md" && code == findBlock(t, page, "curl")
}

// A proxy that refuses every request stands in for one that cannot reach the pod's localhost.
func TestAdviceForHTTPProxy(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()
	sidecar := sidecartest.Start(t)
	environment := "PATH=" + os.Getenv("PATH") + " http_proxy=" + proxy.URL + " no_proxy=.svc"

	advice := findAll(t, curlGuide, "`(\\S+)` to both `(\\w+)` and `(\\w+)`")[0]
	variables := fmt.Sprintf("%[2]s=%[1]s %[3]s=%[1]s", advice[1], advice[2], advice[3])
	busyBoxOption := findAll(t, curlGuide, "`(-Y \\w+)`")[0][1]

	for i, client := range []struct{ command, option string }{
		{"curl -fsS -X POST", ""},
		{"wget -qO- --post-data=", ""},
		{"busybox wget -qO- --post-data=", busyBoxOption},
	} {
		url := fmt.Sprintf("%s/locks/%d", strings.Replace(sidecar.URL, "127.0.0.1", "localhost", 1), i)
		run := func(words ...string) *sidecartest.Process {
			return start(t, sidecar, strings.Fields("env -i "+environment+" "+strings.Join(words, " "))...)
		}

		if run(client.command, url).WaitExit() == 0 {
			t.Fatalf("%s succeeded without the advice, so it does not use the proxy", client.command)
		}
		run(variables, client.command, client.option, url).WantExit(0, `"held"`)
	}
}

func TestHeartbeatGuideStatesTheValidity(t *testing.T) {
	t.Parallel()
	stated := findAll(t, curlGuide, "validity ends,\\** about ([\\d.]+) s after the last renewal with a `ttl` of (\\d+) s")[0]
	var grant struct {
		ValidForMS float64 `json:"valid_for_ms"`
	}
	sidecar := sidecartest.Start(t)
	sent := time.Now()
	verify.NoError(t, json.Unmarshal([]byte(sidecar.Must(201, "POST", "/locks/report", "renew=false&ttl="+stated[2]+"s")), &grant))

	want, err := time.ParseDuration(stated[1] + "s")
	verify.NoError(t, err)
	if got := time.Duration(grant.ValidForMS) * time.Millisecond; got > want || got+time.Since(sent) < want-50*time.Millisecond {
		t.Errorf("validity = %v, want about %v", got, want)
	}
}
