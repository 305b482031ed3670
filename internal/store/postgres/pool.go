package postgres

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/login"
)

// setupTimeout bounds the preparation of a new connection, which continues when the request
// that needed it has given up.
const setupTimeout = 10 * time.Second

// unconfirmedKey marks a connection's CustomData when the server has stopped waiting for a
// synchronous standby. The statement then succeeds, although a failover can lose its commit.
const unconfirmedKey = "unconfirmed"

// pool has the connections for requests. It converts errors to those of the store contract.
type pool struct {
	connector *connector
	conns     *pgxpool.Pool
	backoff   connectBackoff
	logins    login.Backoff
	late      atomic.Pointer[pgconn.PgConn] // waits for a response after its request has timed out
	lateSetup atomic.Pointer[pgconn.PgConn] // the same, for a connection that is being set up

	canceling  sync.WaitGroup // the failed connections whose cancel request is unanswered
	cancelWait time.Duration

	// handOver passes a connection to a request that waits for one.
	handOver chan *pgxpool.Conn
}

// newPool returns a pool that runs setup on each new connection. It does not connect.
func newPool(c *connector, setup func(context.Context, *pgx.Conn) error) (*pool, error) {
	config, err := c.config()
	if err != nil {
		return nil, err
	}

	p := &pool{connector: c, cancelWait: cancelWait, handOver: make(chan *pgxpool.Conn)}
	p.logins.IsRejection = isRejection
	config.BeforeConnect = func(ctx context.Context, conn *pgx.ConnConfig) error {
		if err := p.backoff.pending(); err != nil {
			return err
		}
		current, err := c.config()
		if err != nil {
			return err
		}
		endLogin, err := p.logins.Begin(ctx, credentialsOf(current.ConnConfig))
		if err != nil {
			return err
		}

		*conn = *current.ConnConfig
		conn.Tracer = loginTracer(endLogin)
		conn.OnPgError = p.backoff.observe(conn.OnPgError)
		p.handleTimeouts(&conn.Config)
		conn.OnNotice = noteUnconfirmedCommit
		conn.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) {} // a pooler delivers those of other clients
		return nil
	}
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, setupTimeout)
		defer cancel()
		err := setup(ctx, conn)
		if err == nil && inTransaction(conn) {
			err = errInTransaction
		}
		p.backoff.record(err)
		markReady(conn.PgConn())
		return err
	}
	config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false } // it would double most requests

	p.conns, err = pgxpool.NewWithConfig(context.Background(), config)
	return p, err
}

func noteUnconfirmedCommit(conn *pgconn.PgConn, notice *pgconn.Notice) {
	if notice.Routine == "SyncRepWaitForLSN" && notice.SeverityUnlocalized == "WARNING" {
		conn.CustomData()[unconfirmedKey] = true
	}
}

// read runs a request that can be repeated, and changes no lock.
func (p *pool) read(ctx context.Context, request func(*pgx.Conn) error) error {
	return retryRead(func() *store.Error { return p.run(ctx, request) })
}

// retryRead tries again if the connection was broken, as an idle one is after a restart, or if
// the role's default isolation level caused a conflict.
func retryRead(try func() *store.Error) error {
	failure := try()
	if failure != nil && failure.Reason == store.ReasonBroken {
		failure = try()
	}
	for failure != nil && hasCode(failure, codeSerialization) {
		failure = try()
	}
	if failure != nil {
		return &store.Error{Reason: failure.Reason, Certain: true, Err: failure.Err}
	}
	return nil
}

// responds reports whether the server answers a request.
func (p *pool) responds(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, store.MaxRequestTimeout)
	defer cancel()
	return p.read(ctx, func(conn *pgx.Conn) error { return conn.Ping(ctx) }) == nil
}

func (p *pool) run(ctx context.Context, request func(*pgx.Conn) error) *store.Error {
	pooled, err := p.acquire(ctx)
	if err != nil {
		return connectError(err)
	}
	defer func() { p.release(pooled, err) }()

	conn := pooled.Conn()
	delete(conn.PgConn().CustomData(), unconfirmedKey)
	err = request(conn)
	if conn.PgConn().CustomData()[unconfirmedKey] != nil {
		return errUnconfirmed
	}
	if err == nil {
		return nil
	}

	failure := requestError(err)
	if failure.Reason == store.ReasonBroken || errors.Is(failure, errReadOnly.Err) || isSchemaMissing(err) {
		p.conns.Reset() // new connections find the primary, and check the schema
	}
	return failure
}
