package fleet

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// patience limits every wait that has no documented limit.
const patience = 2 * time.Minute

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}

// sidecar is a process of the binary.
type sidecar struct {
	*sidecartest.Process
	t *testing.T
}

// start starts a sidecar and waits until it is ready.
func (s *store) start(settings ...string) *sidecar {
	s.t.Helper()
	all := slices.Concat(s.settings, settings, []string{"HOLDER=fleet/pod"})
	p := &sidecar{Process: sidecartest.Serve(s.t, sidecartest.Binary(s.t), all...), t: s.t}

	eventually(s.t, "the sidecar is ready", func() bool { return p.send(http.MethodGet, p.Admin+"/readyz").status == http.StatusOK })
	return p
}

func (s *store) startMany(count int) (all []*sidecar) {
	s.t.Helper()
	for range count {
		all = append(all, s.start())
	}
	return all
}

type response struct {
	status int // 0 if there was no response
	body   string

	FencingToken int64 `json:"fencing_token"`
	ValidForMS   int64 `json:"valid_for_ms"`
	Renewals     int   `json:"renewals"`
	QueueLength  int   `json:"queue_length"`
}

func (r response) String() string { return fmt.Sprint(r.status, " ", r.body) }

func (r response) validFor() time.Duration { return time.Duration(r.ValidForMS) * time.Millisecond }

// call sends one request to the lock API. It is safe for concurrent use.
func (p *sidecar) call(method, path string) response { return p.send(method, p.URL+path) }

func (p *sidecar) send(method, url string) response {
	request, err := http.NewRequestWithContext(p.t.Context(), method, url, nil)
	if err != nil {
		return response{body: err.Error()}
	}
	received, err := httpClient.Do(request)
	if err != nil {
		return response{body: err.Error()}
	}
	defer received.Body.Close()
	body, err := io.ReadAll(received.Body)
	if err != nil {
		return response{body: err.Error()}
	}

	r := response{status: received.StatusCode, body: string(body)}
	_ = json.Unmarshal(body, &r) // probes and metrics are text
	return r
}

// acquire ends the test unless a free lock is granted. The wait allows for a busy machine.
func (p *sidecar) acquire(key string, ttl time.Duration) response {
	p.t.Helper()
	r := p.call(http.MethodPost, fmt.Sprintf("/locks/%s?ttl=%v&wait=25s", key, ttl))
	if r.status != http.StatusCreated {
		p.t.Fatalf("acquiring %s: got %v, want 201", key, r)
	}
	return r
}

// release fails the test unless the release is confirmed or being retried. It is safe for
// concurrent use.
func (p *sidecar) release(key string, grant response) {
	p.t.Helper()
	r := p.call(http.MethodDelete, fmt.Sprintf("/locks/%s?fencing_token=%d", key, grant.FencingToken))
	if r.status != http.StatusNoContent && r.status != http.StatusServiceUnavailable && p.t.Context().Err() == nil {
		p.t.Errorf("releasing %s: got %v, want 204", key, r)
	}
}

// held returns the state of a lock, and ends the test unless the sidecar holds it.
func (p *sidecar) held(key string) response {
	p.t.Helper()
	r := p.call(http.MethodGet, "/locks/"+key)
	if r.status != http.StatusOK {
		p.t.Fatalf("checking %s: got %v, want it held", key, r)
	}
	return r
}

// awaitRenewals waits for further renewals of a lock. It returns the lowest validity that it saw.
func (p *sidecar) awaitRenewals(key string, count int) (lowest time.Duration) {
	p.t.Helper()
	first := p.held(key)
	lowest = first.validFor()
	eventually(p.t, "the lock is renewed", func() bool {
		r := p.held(key)
		lowest = min(lowest, r.validFor())
		return r.Renewals >= first.Renewals+count
	})
	return lowest
}

// awaitQueue waits until the store has that many waiters for a lock of this sidecar.
func (p *sidecar) awaitQueue(key string, length int) {
	p.t.Helper()
	eventually(p.t, fmt.Sprint(length, " waiters are queued"), func() bool {
		return p.call(http.MethodGet, "/locks/"+key+"?queue=true").QueueLength == length
	})
}

func (p *sidecar) metric(name string) int {
	p.t.Helper()
	_, rest, _ := strings.Cut(p.send(http.MethodGet, p.Admin+"/metrics").body, "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		p.t.Fatalf("metric %s: %v", name, err)
	}
	return int(value)
}

func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	if !verify.Poll(patience, 100*time.Millisecond, condition) {
		t.Fatalf("timed out after %v waiting until %s", patience, what)
	}
}
