package redis

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"syscall"
)

// conn is an open connection to a server.
type conn struct {
	net.Conn
	connector *connector
	limiter   replyLimiter
	purpose   purpose
	runID     string // of the master, if the handshake has read it

	suspect atomic.Bool // it has received nothing since a request to its server timed out
	retired atomic.Bool // no further request may use it
}

// purpose is what a connection is used for.
type purpose int

const (
	forHandshake purpose = iota
	forRequests
	forSubscription
)

var errRetired = errors.New("the connection was replaced")

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.limiter.accept(p[:n]) {
		_ = c.Close()
		return 0, errMalformedReply
	}

	if n > 0 {
		c.suspect.Store(false)
	}
	if c.purpose == forRequests && errors.Is(err, os.ErrDeadlineExceeded) && !c.retired.Load() {
		c.connector.suspectAll()
	}
	return n, err
}

// retire takes the connection out of use. A request in flight may still get its reply.
func (c *conn) retire() {
	c.retired.Store(true)
	if c.purpose == forSubscription {
		_ = c.Close()
	}
}

// SyscallConn lets go-redis detect that the server has closed an idle connection.
// Without this method, go-redis does not check TLS connections. It closes a connection that
// fails the check.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if c.retired.Load() {
		return nil, errRetired
	}

	transport := c.Conn
	if tlsConn, ok := transport.(*tls.Conn); ok {
		transport = tlsConn.NetConn()
	}
	return transport.(syscall.Conn).SyscallConn()
}

func (c *conn) Close() error {
	c.connector.conns.Delete(c)
	return c.Conn.Close()
}

// failedConn returns a dial error on its first use. If the dialer returned the error,
// go-redis would soon dial only once a second, and a short lock could expire although
// the server is back (TestReconnectsImmediatelyAfterRestart).
type failedConn struct {
	net.Conn
	err error
}

func newFailedConn(err error) net.Conn {
	placeholder, _ := net.Pipe()
	return &failedConn{Conn: placeholder, err: err}
}

func (c *failedConn) Read([]byte) (int, error)  { return 0, c.err }
func (c *failedConn) Write([]byte) (int, error) { return 0, c.err }

// SyscallConn fails the pool's health check, so no later request gets the stale error.
func (c *failedConn) SyscallConn() (syscall.RawConn, error) { return nil, c.err }
