package httpconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The tests of package httpapi cover grants, streams and HTTP framing.

const testTimeout = 20 * time.Second

// testServer responds with 429 on a reserve connection or to /refuse, and otherwise with 204.
type testServer struct {
	*Server
	t       *testing.T
	address string
}

func startServer(t *testing.T, cfg Config) *testServer {
	t.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	cfg.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusNoContent
		if _, err := io.ReadAll(r.Body); err != nil {
			status = http.StatusBadRequest
		} else if Of(r).AtLimit() || r.URL.Path == "/refuse" {
			status = http.StatusTooManyRequests
		}
		Of(r).Run(w, r, Lifetime{}, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
	})

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &testServer{Server: NewServer(cfg), t: t, address: listener.Addr().String()}

	served := make(chan error, 1)
	go func() { served <- s.Serve(listener) }()
	t.Cleanup(func() {
		_ = s.Shutdown(context.Background())
		if err := <-served; err != nil {
			t.Errorf("Serve() = %v, want nil", err)
		}
	})
	return s
}

func (s *testServer) awaitConnections(n int) {
	s.t.Helper()
	verify.Eventually(s.t, fmt.Sprint(n, " connections are open"), func() bool { return s.Connections() == n })
}

type client struct {
	net.Conn
	t      *testing.T
	reader *bufio.Reader
}

const (
	requestStart = "GET / HTTP/1.1\r\nHost: localhost\r\n"
	request      = requestStart + "\r\n"
)

// dial opens a connection and sends data on it.
func (s *testServer) dial(data string) *client {
	s.t.Helper()
	socket, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = socket.Close() })
	_ = socket.SetDeadline(time.Now().Add(testTimeout))

	c := &client{Conn: socket, t: s.t, reader: bufio.NewReader(socket)}
	c.send(data)
	return c
}

func (c *client) send(data string) { _, _ = io.WriteString(c, data) }

// want reads a response, and reports whether the connection stays open.
func (c *client) want(status int) (open bool) {
	c.t.Helper()
	response, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	if response.StatusCode != status {
		c.t.Fatalf("status = %d, want %d", response.StatusCode, status)
	}
	return !response.Close
}

func TestLongPipelineIsServed(t *testing.T) {
	const requests = 4 * maxPipelinedBytes / len(request)

	for _, limit := range []int{2, 1000} { // with and without hijacking
		c := startServer(t, Config{MaxConnections: limit}).dial("")
		go c.send(strings.Repeat(request, requests))
		for range requests {
			c.want(204)
		}
	}
}

func TestHijackedConnectionTimesOut(t *testing.T) {
	const short = 50 * time.Millisecond

	idle := startServer(t, Config{MaxConnections: 2, Timeouts: Timeouts{Idle: short}}).dial(request)
	idle.want(204)
	silent := startServer(t, Config{MaxConnections: 2, Timeouts: Timeouts{Header: short}}).dial("")

	for _, c := range []*client{idle, silent} {
		if _, err := c.reader.ReadByte(); err != io.EOF {
			t.Errorf("Read() = %v, want EOF", err)
		}
	}
}

// timedOutSocket fails like a connection that the kernel has given up.
type timedOutSocket struct{ net.Conn }

func (timedOutSocket) Read([]byte) (int, error)         { return 0, syscall.ETIMEDOUT }
func (timedOutSocket) Write([]byte) (int, error)        { return 0, syscall.EPIPE }
func (timedOutSocket) SetWriteDeadline(time.Time) error { return nil }

func TestTCPTimeoutIsNotAClose(t *testing.T) {
	c := &Conn{Conn: timedOutSocket{}}
	_, _ = c.Read(make([]byte, 2))
	_, _ = c.Write([]byte("data"))

	if c.ClosedByClient() {
		t.Error("ClosedByClient() = true, want false")
	}
}

var errAccept = errors.New("accept failed")

type failingListener struct{ net.Listener }

func (failingListener) Accept() (net.Conn, error) { return nil, errAccept }

func TestListenerFailureClosesOtherListeners(t *testing.T) {
	listeners, err := testListen(t, "127.0.0.1:0,127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	server := NewServer(Config{Log: slog.New(slog.DiscardHandler), MaxConnections: 1})
	if err := server.Serve(listeners[0], failingListener{listeners[1]}); !errors.Is(err, errAccept) {
		t.Errorf("Serve() = %v, want %v", err, errAccept)
	}
	if err := listeners[0].Close(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("closing the other listener = %v, want %v", err, net.ErrClosed)
	}
}
