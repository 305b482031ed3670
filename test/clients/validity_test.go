package clients

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// grantAfterWait starts a task for the key k, and lets it wait for at least the given time.
func (s sidecar) grantAfterWait(d *driver, waitMS int64, options ...string) *task {
	s.t.Helper()
	token := s.acquire("k", "wait=30s")
	a := d.start("lock", append(options, "key=k", "wait_ms=forever")...)
	s.awaitWaiters(1)

	queuedAt := s.wantHeld("k", token).HeldForMS
	s.awaitGrant("k", token, "the task has waited", func(g grant) bool { return g.HeldForMS > queuedAt+waitMS })
	s.release("k", token)
	return a
}

// The client has only the grant to go by, because its GET fails.
func waitBeyondTTL(t *trial) {
	s := startSidecar(t.T)
	var grants atomic.Int64
	d := t.driver(s.proxy(func(proxy *httputil.ReverseProxy) {
		proxy.ModifyResponse = func(response *http.Response) error {
			switch response.Request.Method {
			case http.MethodGet:
				response.StatusCode = http.StatusBadGateway
			case http.MethodPost:
				grants.Add(1)
			}
			return nil
		}
	}))

	a := s.grantAfterWait(d, 6000, "ttl_ms=6000")
	a.want("entered")
	a.leave()
	if got := grants.Load(); got != 1 {
		t.Errorf("grants = %d, want 1", got)
	}
}

// The grant, and the response to any further request, arrive much later than the client's margin.
func delayedGrant(t *trial) {
	s := startSidecar(t.T)
	d := t.driver(s.proxy(func(proxy *httputil.ReverseProxy) {
		dropRenewals(proxy)
		forward := proxy.ModifyResponse
		proxy.ModifyResponse = func(response *http.Response) error {
			time.Sleep(2 * time.Second)
			return forward(response)
		}
	}))
	a := s.grantAfterWait(d, 1000, "ttl_ms=10000", "max_hold_ms=10000", "unwatched=true")
	a.want("entered")

	validUntilMS := s.wantHeld("k", a.token).ValidUntilMS
	pause(t.T, s.pid)
	verify.Eventually(t, "the validity has ended", func() bool { return clock.BootTime().Milliseconds() >= validUntilMS })
	a.send("check").want("checked", "held=false")
}

// The grant is still unread when the next holder gets the lock.
func pausedDuringWait(t *trial) {
	s, d := t.start()
	token := s.acquire("k", "")
	a := d.start("lock", "key=k", "wait_ms=forever", "ttl_ms=5000", "max_hold_ms=5000")
	s.awaitWaiters(1)

	pause(t.T, d.pid)
	s.release("k", token)
	token = s.acquire("k", "wait=30s")
	d.Signal(syscall.SIGCONT)
	s.awaitWaiters(1)
	a.wantSilent()

	s.release("k", token)
	a.want("entered")
}

// The sidecar has measured a longer wait than the client, as after a suspension of the machine.
func clocksDisagree(t *trial) {
	s := startSidecar(t.T)
	d := t.driver(s.proxy(func(proxy *httputil.ReverseProxy) {
		keepFirstEvent(proxy, strings.NewReplacer(`"waited_ms":`, `"waited_ms":9000`))
	}))
	a := s.grantAfterWait(d, 100, "ttl_ms=4000", "max_hold_ms=4000", "unwatched=true")
	a.want("entered")

	validUntilMS := s.wantHeld("k", a.token).ValidUntilMS
	pause(t.T, s.pid)
	verify.Eventually(t, "the validity has ended", func() bool { return clock.BootTime().Milliseconds() >= validUntilMS })
	a.send("check").want("checked", "held=false")
}

// The grant and its renewals are unread, and the oldest of them have expired. The proxy spaces
// them, so that the client acts on each one.
func pausedBeyondTTLDuringWait(t *trial) {
	s := startSidecar(t.T)
	resumed := make(chan struct{})
	d := t.driver(s.proxy(func(proxy *httputil.ReverseProxy) {
		filterStreams(proxy, func(out io.Writer, lines *bufio.Scanner) {
			select {
			case <-resumed:
			case <-t.Context().Done():
			}
			for lines.Scan() {
				fmt.Fprintln(out, lines.Text())
				time.Sleep(30 * time.Millisecond)
			}
		})
	}))
	a := s.grantAfterWait(d, 0, "ttl_ms=6000")

	var first grant
	verify.Eventually(t, "the first renewal has expired", func() bool {
		s.decode(s.Call("GET", lockPath("k")).Body, &first)
		return first.HeldForMS > 9000
	})
	close(resumed)

	a.want("entered")
	renewals := s.wantHeld("k", a.token).Renewals
	s.awaitGrant("k", a.token, "the lock is renewed twice", func(g grant) bool { return g.Renewals > renewals+1 })
	a.leave()
}
