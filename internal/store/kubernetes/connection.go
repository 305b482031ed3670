package kubernetes

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
)

const (
	connectTimeout = 10 * time.Second

	// A connection is replaced if it is silent and then does not answer an HTTP/2 ping.
	silenceTimeout = 5 * time.Second
	pingTimeout    = 3 * time.Second

	// An API server that has lost its etcd still answers pings, but not /readyz. A load balancer
	// may choose it again, so several new connections are tried.
	readinessTimeout  = 2500 * time.Millisecond
	replacementTries  = 3
	replacementsPause = 2 * time.Second
)

// connection is the HTTP/2 connection to one of the API servers behind an address.
type connection struct {
	transport *http.Transport
	ctx       context.Context // ends the requests when the connection is replaced
	abort     context.CancelFunc
}

// connections has the connection for new requests.
type connections struct {
	tlsConfig func() (*tls.Config, error)
	current   atomic.Pointer[connection]
	replacing atomic.Bool

	ctx    context.Context // ends with close
	cancel context.CancelFunc
}

func newConnections(tlsConfig func() (*tls.Config, error)) *connections {
	c := &connections{tlsConfig: tlsConfig}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.current.Store(c.open())
	return c
}

// open returns a connection that connects with its first request.
func (c *connections) open() *connection {
	conn := &connection{transport: &http.Transport{
		DialTLSContext:     c.dial,
		ForceAttemptHTTP2:  true,
		DisableCompression: true,
		HTTP2:              &http.HTTP2Config{SendPingTimeout: silenceTimeout, PingTimeout: pingTimeout},
	}}
	conn.ctx, conn.abort = context.WithCancel(context.Background())
	return conn
}

// dial connects with the current certificate authorities.
func (c *connections) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	config, err := c.tlsConfig()
	if err != nil {
		return nil, err
	}
	config = config.Clone()
	config.NextProtos = []string{"h2", "http/1.1"}

	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: connectTimeout}, Config: config}
	return dialer.DialContext(ctx, network, addr)
}

// replaceIfNotReady moves to a new connection in the background, but only if its server is
// ready and the current one is not. On a slow network, a working connection is thus kept.
func (c *connections) replaceIfNotReady(isReady func(context.Context, *connection) bool) {
	if !c.replacing.CompareAndSwap(false, true) {
		return
	}

	go func() {
		defer c.replacing.Store(false)
		defer retry.Sleep(c.ctx, replacementsPause)

		if isReady(c.ctx, c.current.Load()) {
			return
		}
		for range replacementTries {
			next := c.open()
			if isReady(c.ctx, next) {
				c.current.Swap(next).close()
				return
			}
			next.close()
		}
	}()
}

func (c *connections) close() {
	c.cancel()
	c.current.Load().transport.CloseIdleConnections()
}

// close aborts the requests, and closes the socket once they have ended.
func (c *connection) close() {
	c.abort()
	time.AfterFunc(time.Second, c.transport.CloseIdleConnections)
}
