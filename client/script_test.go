package client

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// scriptedSidecar produces the failures that a real sidecar cannot be made to show on time.
type scriptedSidecar struct {
	validFor time.Duration // of each grant
	closed   chan struct{} // receives when the client closes a stream

	mu       sync.Mutex
	script   map[string][]http.HandlerFunc // the next responses, by method
	requests map[string][]url.Values
}

// startScripted serves the given responses first. After them, POST grants a lock and then
// stays silent, and DELETE succeeds.
func startScripted(t *testing.T, validFor time.Duration, script map[string][]http.HandlerFunc) (*Client, *scriptedSidecar) {
	t.Helper()
	s := &scriptedSidecar{validFor: validFor, closed: make(chan struct{}, 100), script: script, requests: make(map[string][]url.Values)}
	return startServer(t, func(w http.ResponseWriter, r *http.Request) { s.nextHandler(r)(w, r) }), s
}

func (s *scriptedSidecar) nextHandler(r *http.Request) http.HandlerFunc {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.requests[r.Method] = append(s.requests[r.Method], r.URL.Query())
	switch rest := s.script[r.Method]; {
	case len(rest) > 0:
		s.script[r.Method] = rest[1:]
		return rest[0]
	case r.Method == http.MethodPost:
		return s.grantAndHang
	case r.Method == http.MethodDelete:
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }
	}
	return refuse(http.StatusServiceUnavailable, "store_unavailable")
}

func (s *scriptedSidecar) received(method string) []url.Values {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.requests[method]
}

func (s *scriptedSidecar) grantAndHang(w http.ResponseWriter, r *http.Request) {
	writeEvent(w, r, "held", s.validFor)
	<-r.Context().Done()
	s.closed <- struct{}{}
}

// writeEvent writes an event for the key and owner of the request.
func writeEvent(w http.ResponseWriter, r *http.Request, kind string, validFor time.Duration, fields ...string) {
	key := "k"
	if id := r.FormValue("id"); id != "" {
		key += "@" + id
	}
	fmt.Fprintf(w, "event: %s\ndata: {\"key\":%q,\"owner\":%q,\"fencing_token\":7,\"valid_for_ms\":%d,\"valid_until_boottime_ms\":%d%s}\n\n",
		kind, key, r.FormValue("owner"), validFor.Milliseconds(), (now() + validFor).Milliseconds(), strings.Join(fields, ""))
	_ = http.NewResponseController(w).Flush()
}

func refuse(status int, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"code":%q,"title":"refused","detail":"the detail"}`, code)
	}
}

func disconnect(w http.ResponseWriter, _ *http.Request) {
	conn, _, _ := http.NewResponseController(w).Hijack()
	_ = conn.Close()
}

func emptyStream(w http.ResponseWriter, _ *http.Request) {
	_, _ = io.WriteString(w, ": still here\n\n")
}
