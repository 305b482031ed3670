package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	// minDialTimeout covers DNS, TCP, TLS and the handshake. go-redis dials in the
	// background, so a connection that is too late for one request serves the next.
	minDialTimeout = 5 * time.Second

	// authRetryDelay is how long rejected credentials are not sent again. Rapid retries
	// from many sidecars could lock the account or flood the server's log.
	authRetryDelay = 2 * time.Second
)

// keepAlive detects a partition within seconds, also on an idle subscription.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second, Count: 3}

// connector opens and tracks the connections to one address.
type connector struct {
	environment
	kind   Kind // the expected kind of server
	addr   string
	onTime func(sent clock.Instant, serverTime int64) // called by each handshake

	ctx    context.Context // canceled by shutdown
	cancel context.CancelFunc
	conns  sync.Map // set of open *conn

	responded atomic.Bool // the server has responded to a handshake, so both sides agree on TLS

	mu          sync.Mutex
	lastFailure string // summary of the latest dial's error; empty if it succeeded
	rejection   authRejection
}

type credentials struct{ username, password string }

// authRejection is the latest failed authentication.
type authRejection struct {
	credentials credentials
	err         error
	at          time.Time
}

func newConnector(env environment, kind Kind, addr string, onTime func(clock.Instant, int64)) *connector {
	c := &connector{environment: env, kind: kind, addr: addr, onTime: onTime}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *connector) dialTimeout() time.Duration {
	return max(minDialTimeout, c.config.StoreTimeout)
}

// dial is the Dialer of go-redis. It reports an error as a [failedConn].
func (c *connector) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.dialTimeout())
	defer cancel()
	stop := context.AfterFunc(c.ctx, cancel)
	defer stop()

	conn, err := c.connect(ctx, network)
	if !errors.Is(ctx.Err(), context.Canceled) {
		c.recordDial(err)
	}
	if err != nil {
		return newFailedConn(connectError(err)), nil
	}

	c.conns.Store(conn, nil)
	if c.ctx.Err() != nil { // shutdown may have missed this connection
		_ = conn.Close()
		return newFailedConn(connectError(errClosed)), nil
	}
	return conn, nil
}

// connect returns an authenticated connection to a server of the expected kind.
func (c *connector) connect(ctx context.Context, network string) (*conn, error) {
	creds, err := c.readCredentials()
	if err != nil {
		return nil, &store.Error{Reason: store.ReasonAuthFailed, Certain: true, Err: err}
	}
	if err := c.recentRejection(creds); err != nil {
		return nil, err
	}

	transport, err := c.dialTransport(ctx, network)
	if err != nil {
		return nil, err
	}

	conn := &conn{Conn: transport, open: &c.conns}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = c.handshake(ctx, conn, creds)
	if !stop() {
		return nil, fmt.Errorf("no reply to the handshake: %w", ctx.Err())
	}
	if err != nil {
		_ = conn.Close()
		c.recordRejection(creds, err)
		return nil, err
	}
	return conn, nil
}

func (c *connector) readCredentials() (creds credentials, err error) {
	if c.config.Username != nil {
		creds.username, err = c.config.Username()
		if err != nil {
			return creds, err
		}
	}
	if c.config.Password == nil {
		return creds, nil
	}

	creds.password, err = c.config.Password()
	if err == nil && creds.password == "" {
		// Without a password, the connection would silently run as the default user.
		err = errors.New("the password is empty")
	}
	return creds, err
}

func (c *connector) dialTransport(ctx context.Context, network string) (net.Conn, error) {
	dialer := &net.Dialer{KeepAliveConfig: keepAlive}
	if c.config.TLS == nil {
		return dialer.DialContext(ctx, network, c.addr)
	}
	return c.dialTLS(ctx, dialer, network)
}

// recentRejection returns the server's error if it has just rejected these credentials.
func (c *connector) recentRejection(creds credentials) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.rejection.credentials == creds && time.Since(c.rejection.at) < authRetryDelay {
		return c.rejection.err
	}
	return nil
}

func (c *connector) recordRejection(creds credentials, err error) {
	if connectError(err).Reason != store.ReasonAuthFailed {
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.rejection = authRejection{credentials: creds, err: err, at: time.Now()}
}

// recordDial logs the outcome of a dial if it differs from the previous one.
func (c *connector) recordDial(err error) {
	var failure string
	if err != nil {
		failure = string(connectError(err).Reason) + errorReply(err)
	}

	c.mu.Lock()
	previous := c.lastFailure
	c.lastFailure = failure
	c.mu.Unlock()

	switch failure {
	case previous:
	case "":
		c.config.Log.Info("connected to the store again", "addr", c.addr)
	default:
		c.config.Log.Warn("no connection to the store", "addr", c.addr, "err", connectError(err))
	}
}

// unreachable reports whether the latest dial failed.
func (c *connector) unreachable() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastFailure != ""
}

// connected reports whether any connection is open.
func (c *connector) connected() bool {
	for range c.conns.Range {
		return true
	}
	return false
}

// disconnect closes all open connections, which fails the requests on them.
func (c *connector) disconnect() {
	for open := range c.conns.Range {
		_ = open.(*conn).Close()
	}
}

// disconnectAfter disconnects if new connections may not get the same error reply.
func (c *connector) disconnectAfter(err error) {
	if err != nil && classify(errorReply(err)).reconnect {
		c.disconnect()
	}
}

// shutdown disconnects and fails all current and future dials.
func (c *connector) shutdown() {
	c.cancel()
	c.disconnect()
}
