package httpconn

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// noTimeouts ensures that only the limit makes the server close a connection.
var noTimeouts = Timeouts{Header: time.Hour, Request: time.Hour, Idle: time.Hour}

func TestIdleConnectionsAreAskedToCloseInsteadOfEvicted(t *testing.T) {
	const limit = 20
	s := startServer(t, Config{MaxConnections: limit})

	var kept []*client
	for range 3 * limit {
		if c := s.dial(request); c.want(204) {
			kept = append(kept, c)
		}
		s.awaitConnections(len(kept))
	}
	if got, want := len(kept), limit/2; got != want {
		t.Errorf("connections that stay open = %d, want %d", got, want)
	}

	for _, c := range kept {
		c.send(request)
		if !c.want(204) {
			t.Error("a connection within the limit was closed after its second request")
		}
	}
}

func TestReserveServesOneRequest(t *testing.T) {
	s := startServer(t, Config{MaxConnections: 1, Timeouts: noTimeouts})
	first := s.dial("")
	if s.dial(request).want(429) {
		t.Error("a reserve connection stayed open")
	}

	_ = first.Close()
	s.awaitConnections(0)
	s.dial(request).want(204)
}

func TestConnectionLeavesReserveIfTheLimitAllowsIt(t *testing.T) {
	c := startServer(t, Config{MaxConnections: 100, LowMemory: func() bool { return true }}).dial(request)
	if !c.want(204) {
		t.Error("the connection was closed after AtLimit returned false")
	}
}

func TestSlowClientsBelowTheLimitAreServed(t *testing.T) {
	t.Parallel()
	s := startServer(t, Config{MaxConnections: 2560})

	var slow []*client
	for range 2 * maxStarting {
		slow = append(slow, s.dial(requestStart+"Content-Length: 4\r\n\r\n"))
	}
	s.dial(request).want(204)

	// A silent connection in another server's reserve measures the short timeout.
	full := startServer(t, Config{MaxConnections: 0})
	_, _ = io.ReadAll(full.dial(""))

	for _, c := range slow {
		c.send("body")
		c.want(204)
	}
}

func TestStalledClientsDoNotBlockTheReserve(t *testing.T) {
	t.Parallel()
	for name, data := range map[string]string{
		"silent":          "",
		"after a request": request,
		"header":          requestStart,
		"long header":     requestStart + "Cookie: " + strings.Repeat("x", 5000),
		"body":            requestStart + "Content-Length: 7\r\n\r\nttl",
		"chunked body":    requestStart + "Transfer-Encoding: chunked\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, Config{MaxConnections: 1, Timeouts: noTimeouts})
			s.dial("")
			for range reserveSize + 10 {
				s.dial(data)
			}
			s.dial(request).want(429)
		})
	}
}

func TestFullReserveShortensItsTimeout(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		l := newLimiter(0, func() bool { return false })
		wantTimeout := func(want time.Duration) *Conn {
			t.Helper()
			c := new(Conn)
			if err := l.add(c); err != nil || time.Until(c.reserveDeadline) != want {
				t.Errorf("add() = %v with a timeout of %v, want %v", err, time.Until(c.reserveDeadline), want)
			}
			return c
		}

		var last *Conn
		for range reserveSize {
			last = wantTimeout(reserveTimeout)
		}
		time.AfterFunc(reserveTimeout, func() { l.remove(last) })
		l.remove(wantTimeout(fullReserveTimeout))
		l.remove(wantTimeout(fullReserveTimeout))

		time.Sleep(reserveTimeout)
		wantTimeout(reserveTimeout)
	})
}

func TestLateServerStillReadsAReserveRequest(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	(&testServer{t: t, address: listener.Addr().String()}).dial(request)
	socket, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	_, _ = socket.Read(make([]byte, 1)) // waits until the request has arrived

	c := &Conn{Conn: socket, reserveDeadline: time.Now().Add(-time.Second)}
	c.inReserve.Store(true)
	_ = c.SetReadDeadline(time.Now().Add(time.Hour))
	if _, err := c.Read(make([]byte, 100)); err != nil {
		t.Errorf("Read() after the deadline = %v, want the waiting data", err)
	}
}
