package postgrestest

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// ExhaustConnections ends the sessions of [Role], and occupies every connection that is not
// reserved for superusers until release is called or the test ends. It is quicker with a low
// max_connections.
func (s *Server) ExhaustConnections() (release func()) {
	s.t.Helper()
	var occupied []*pgconn.PgConn
	release = sync.OnceFunc(func() {
		for _, conn := range occupied {
			_ = conn.Close(context.Background()) // the server may have been killed
		}
	})
	s.t.Cleanup(release)

	// Superusers occupy the connections, because they can also use the reserved ones. So
	// the server is full even while a session of the role ends.
	const unreserved = "SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int"
	var count int
	if _, err := fmt.Sscan(s.Exec(unreserved), &count); err != nil {
		s.t.Fatal(err)
	}

	s.await("all connections are occupied", func() error {
		for len(occupied) < count {
			conn, err := pgconn.Connect(context.Background(), s.AdminURL())
			if err != nil && len(occupied) > 0 {
				return errors.Join(err, endSessions(occupied[0]))
			}
			if err != nil {
				return err
			}
			occupied = append(occupied, conn)
		}
		return endSessions(occupied[0])
	})
	return release
}

// endSessions ends the sessions of [Role], and waits until they have exited.
func endSessions(conn *pgconn.PgConn) error {
	const statement = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = '" + Role + "'"
	return conn.Exec(context.Background(), statement).Close()
}
