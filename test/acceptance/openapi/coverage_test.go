package openapi

import (
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// responseKind identifies one documented or observed kind of response.
type responseKind struct {
	operation string
	status    string // as in the document: "409" or "4XX"
	mediaType string // empty if there is no body
	code      string // of a problem
}

// coverage records the kinds of response that the scenarios received.
type coverage struct {
	mu   sync.Mutex
	seen map[responseKind]bool
}

func (c *coverage) add(kind responseKind) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.seen[kind] = true
}

// Every response is validated against the document. Afterwards, every documented response
// must have occurred or have an exemption.
func TestResponsesMatchDocument(t *testing.T) {
	doc := loadDocument(t)
	covered := &coverage{seen: make(map[responseKind]bool)}
	run := func(name string, scenario func(*checker), settings ...string) {
		t.Run(name, func(t *testing.T) {
			scenario(&checker{Process: sidecartest.Start(t, settings...), t: t, document: doc, coverage: covered})
		})
	}

	tokenFile := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(tokenFile, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	redis := redistest.Start(t, "lua-time-limit 100")

	run("locks", checkLocks)
	run("runs", checkRuns)
	run("holders", checkHolders)
	run("streams", checkStreams)
	run("invalid requests", checkInvalidRequests)
	run("limits", checkLimits, "MAX_HELD=2", "MAX_WAITERS=1")
	run("status", checkStatus)
	run("examples", checkRequestExamples)
	run("authentication", func(c *checker) { checkAuthentication(c, tokenFile) }, "API_TOKEN_FILE="+tokenFile)
	run("shutdown", checkShutdown, "SHUTDOWN_MODE=release", "SHUTDOWN_GRACE=20s")
	run("store failures", func(c *checker) { checkStoreFailures(c, redis) }, "REDIS_MODE=single", "REDIS_ADDRS="+redis.Addr())
	if t.Failed() {
		return
	}

	documented := doc.responseKinds()
	for kind := range documented {
		reason := exemption(kind)
		if got, want := covered.seen[kind], reason == ""; got != want {
			t.Errorf("documented response %+v: seen = %v, want %v (exemption: %q)", kind, got, want, reason)
		}
	}
	for kind := range covered.seen {
		if !documented[kind] {
			t.Errorf("response %+v is not documented", kind)
		}
	}
}

func TestEveryCodeBelongsToAnOperation(t *testing.T) {
	doc := loadDocument(t)

	// These two are the responses to requests that match no operation.
	used := map[string]bool{"not_found": true, "method_not_allowed": true}
	for kind := range doc.responseKinds() {
		used[kind.code] = true
	}

	for _, code := range doc.Components.Schemas.GetOrZero("Code").Schema().Enum {
		if !used[code.Value] {
			t.Errorf("no operation lists the code %s", code.Value)
		}
	}
}

// responseKinds returns all documented kinds of response.
func (d *document) responseKinds() map[responseKind]bool {
	kinds := make(map[responseKind]bool)
	for op := range d.operations() {
		for status, response := range op.Responses.Codes.FromOldest() {
			if response.Content == nil {
				kinds[responseKind{op.OperationId, status, "", ""}] = true
				continue
			}

			// A problem's text/plain form does not count as a separate kind.
			if problem := response.Content.GetOrZero(typeProblem); problem != nil {
				for _, code := range problemCodes(problem.Schema) {
					kinds[responseKind{op.OperationId, status, typeProblem, code}] = true
				}
				continue
			}

			for mediaType := range response.Content.FromOldest() {
				kinds[responseKind{op.OperationId, status, mediaType, ""}] = true
			}
		}
	}
	return kinds
}

// exemption returns why no scenario causes a response, or "" if one must.
func exemption(kind responseKind) string {
	switch {
	case kind.operation == "startAttempt" && (kind.code == "acquire_unresolved" || kind.code == "store_error"):
		return "the store must fail between the request's reads and its write"
	case (kind.operation == "getSchedule" || kind.operation == "startAttempt") && kind.code == "invalid_wait":
		return "it depends on a setting, not on the request; the package httpapi tests it"
	case kind.status == "500", kind.operation == "getLive" && kind.status == "503":
		return "only a bug causes it"
	case slices.Contains([]string{"too_many_connections", "too_many_streams", "low_memory"}, kind.code):
		return "it needs an overloaded sidecar; internal/httpapi and overload test it"
	case kind.code == "caller_gone":
		return "it needs a raw connection; internal/httpapi tests it"
	case slices.Contains([]string{"unsupported", "no_quorum", "store_recovering", "not_replicated", "not_recorded"}, kind.code):
		return "it needs another topology or a full volume"
	case kind.operation == "extendLock" && kind.code == "store_error":
		return "no stored value makes a renewal fail in this way"
	case kind.operation == "getMetrics" && kind.status == "503":
		return "scrapes finish too quickly to overlap"
	}
	return ""
}
