package postgres

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A promoted asynchronous standby can lack locks that are still held. The restart guard therefore
// caps each validity at its period while the primary has such a standby, and grants no lock for
// that period after a promotion. The rules are in marker.go.
//
// A sidecar must know of a promotion before it grants a lock, and of a standby before it confirms
// a long TTL. Neither needs a new connection: a pooler can change servers between two requests.
// Each write therefore carries the signature of the server that the sidecar has examined, and has
// no effect if the server's signature differs. Only then, or if a ping or a new connection finds
// another signature, does the sidecar examine the server again.

const (
	// markerSQL selects the row of the key prefix $1. Its own prefix has a control character, so no
	// sidecar of any release lists or deletes it.
	markerSQL       = `{{schema}}.lock_records WHERE prefix = ` + markerPrefixSQL + ` AND key = $1`
	markerPrefixSQL = `E'\trestart guard'`

	// signatureSQL changes whenever examineSQL could have another result, but costs much less. A
	// primary cannot change its timeline without a restart.
	signatureSQL = `concat_ws(' ', ` + serverStartSQL + `, ` + synchronousSQL + `,
		ARRAY(SELECT pid FROM pg_stat_get_wal_senders()),
		ARRAY(SELECT slot_name FROM pg_get_replication_slots() WHERE slot_type = 'physical'),
		(SELECT version FROM ` + markerSQL + `))`

	// basicSignatureSQL works on every service. It is used while the restart guard is off.
	// It includes $1 only so that both signatures take the same parameters.
	basicSignatureSQL = `concat_ws(' ', ` + serverStartSQL + `, $1::text)`

	// The name of a WAL file begins with the timeline, as eight hexadecimal digits. An unused
	// physical slot may belong to a standby that is disconnected.
	examineSQL = `SELECT ` + readOnlySQL + `, ` + signatureSQL + `, ` + clockSQL + `,
		CASE WHEN ` + readOnlySQL + ` THEN 0 ELSE ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END,
		` + synchronousSQL + `,
		` + standbysSQL + ` > 0 OR EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT active),
		coalesce((SELECT version FROM ` + markerSQL + `), 0), (SELECT record FROM ` + markerSQL + `)`

	// checkpointSQL bounds the start of the timeline $1. An ordinary role cannot read that time,
	// but it precedes every checkpoint of the timeline. checkpoint_time is rounded down to seconds.
	checkpointSQL = `SELECT (extract(epoch FROM checkpoint_time)::bigint + 1) * 1000000 FROM pg_control_checkpoint() WHERE timeline_id = $1`

	// saveMarkerSQL has no effect unless the signature is still $2 and the marker's version $3. It
	// need not wait for a standby, which receives it before any later lock.
	saveMarkerSQL = `INSERT INTO {{schema}}.lock_records AS stored
		SELECT ` + markerPrefixSQL + `, $1::text, greatest($3::bigint + 1, ` + clockSQL + `), $4::text, 'infinity', 'infinity'
		WHERE ` + signatureSQL + ` = $2 AND set_config('synchronous_commit', 'local', true) = 'local'
		ON CONFLICT (prefix, key) DO UPDATE SET version = excluded.version, record = excluded.record WHERE stored.version = $3`
)

// restartGuard implements [record.RestartGuard].
type restartGuard struct {
	schema schema
	prefix string
	period time.Duration // 0 if it is off

	readOnly bool // the marker is not stored

	basic, full statements // with basicSignatureSQL and signatureSQL
	server      atomic.Pointer[examinedServer]
}

// examinedServer is valid while the server has its signature. It is never modified.
type examinedServer struct {
	signature  string
	statements *statements // compute that kind of signature

	marker        marker // zero if the restart guard is off
	markerVersion int64
	now           microseconds
	received      time.Time // when the server's clock had reached now
}

func newRestartGuard(s schema, prefix string, period time.Duration) *restartGuard {
	g := &restartGuard{schema: s, prefix: prefix, period: period}
	g.basic = newStatements(s, basicSignatureSQL)
	g.full = newStatements(s, signatureSQL)
	g.server.Store(&examinedServer{statements: &g.basic})
	return g
}

func (s *examinedServer) isGuarded() bool { return s.marker.Timeline != 0 }

// mayHaveLostFunction reports whether a statement may have failed because a function of signatureSQL
// is no longer allowed. The sidecar then continues without the restart guard, as a new one would.
func (s *examinedServer) mayHaveLostFunction(err error) bool {
	return s.isGuarded() && isUnsupported(err)
}

// clock returns a time that the server's clock has reached.
func (s *examinedServer) clock() microseconds { return s.now + inMicroseconds(time.Since(s.received)) }

// Pause implements [record.RestartGuard].
func (g *restartGuard) Pause() time.Duration { return g.pauseOn(g.server.Load()) }

func (g *restartGuard) pauseOn(s *examinedServer) time.Duration {
	if !s.isGuarded() {
		return 0
	}
	return s.marker.pauseLeft(s.clock(), inMicroseconds(g.period))
}

// MaxValidity implements [record.RestartGuard]. During a pause, the response may still be one
// of the old primary.
func (g *restartGuard) MaxValidity() time.Duration {
	s := g.server.Load()
	if s.isGuarded() && s.marker.mayLoseLocks(s.clock()) || g.pauseOn(s) > 0 {
		return g.period
	}
	return 0
}

// update examines the server if its signature is no longer that of old. If another connection does
// so too, the first result is kept. Should that be out of date, its signature reveals it.
func (g *restartGuard) update(ctx context.Context, conn *pgx.Conn, old *examinedServer, signature string) (err error) {
	if signature == old.signature {
		return nil
	}

	current := &examinedServer{signature: signature, statements: &g.basic}
	if g.period > 0 {
		current, err = g.examine(ctx, conn, old)
	}
	if isUnsupported(err) {
		current, err = g.examineWithoutGuard(ctx, conn)
	}
	if err != nil {
		return err
	}

	g.server.CompareAndSwap(old, current)
	return nil
}

// examine reads the server's state, and updates the marker until both agree.
func (g *restartGuard) examine(ctx context.Context, conn *pgx.Conn, old *examinedServer) (*examinedServer, error) {
	for {
		s := &examinedServer{statements: &g.full}
		var r replication
		var data []byte
		row := conn.QueryRow(ctx, g.schema.expand(examineSQL), g.prefix)
		if err := scanFromPrimary(row, &s.signature, &r.now, &r.timeline, &r.synchronous, &r.hasStandby, &s.markerVersion, &data); err != nil {
			return nil, err
		}
		s.now = r.now
		s.received = time.Now()

		// A failover can lose the marker's last change too, such as the end of synchronous replication.
		// Its start counts only if the standby has received it, and thereby all earlier locks.
		stored := decodeMarker(data)
		latest := stored
		if stored.Timeline != r.timeline && stored.Timeline == old.marker.Timeline && s.markerVersion < old.markerVersion {
			latest = old.marker
			latest.Synchronous = latest.Synchronous && stored.Synchronous
		}

		var err error
		if latest.mayHaveLostLocks(r.timeline) {
			if r.promoted, err = promotionTime(ctx, conn, r); err != nil {
				return nil, err
			}
		}
		s.marker = latest.updated(r, inMicroseconds(g.period))
		if s.marker == stored || g.readOnly {
			return s, nil
		}

		err = g.saveMarker(ctx, conn, s)
		if hasCode(err, codeNoPrivilege) {
			return s, nil // the role cannot write a lock either, but may read them
		}
		if err != nil {
			return nil, err
		}
	}
}

// promotionTime returns the earliest time by which the timeline is known to have begun.
func promotionTime(ctx context.Context, conn *pgx.Conn, r replication) (microseconds, error) {
	var checkpoint microseconds
	err := conn.QueryRow(ctx, checkpointSQL, r.timeline).Scan(&checkpoint)
	if errors.Is(err, pgx.ErrNoRows) || isUnsupported(err) {
		return r.now, nil
	}
	return min(checkpoint, r.now), err
}

func (g *restartGuard) saveMarker(ctx context.Context, conn *pgx.Conn, s *examinedServer) error {
	save := query{sql: g.schema.expand(saveMarkerSQL), args: []any{g.prefix, s.signature, s.markerVersion, s.marker.encode()}}
	err := transact(ctx, conn, []query{{sql: readCommittedSQL}, save})
	if err == nil && inTransaction(conn) {
		return errInTransaction
	}
	return err
}

// examineWithoutGuard reads the marker's table too. A missing table or privilege then fails here
// as well, and is not mistaken for a service that lacks a function.
func (g *restartGuard) examineWithoutGuard(ctx context.Context, conn *pgx.Conn) (*examinedServer, error) {
	s := &examinedServer{statements: &g.basic}
	sql := g.schema.expand(`SELECT ` + basicSignatureSQL + `, EXISTS (SELECT FROM ` + markerSQL + `)`)
	return s, conn.QueryRow(ctx, sql, g.prefix).Scan(&s.signature, nil)
}

// isUnsupported reports whether the server lacks or denies something that a statement uses. Aurora
// refuses its WAL control functions with codeWrongState unless wal_level is logical. See
// https://github.com/DataDog/integrations-core/issues/20356.
func isUnsupported(err error) bool {
	server, ok := errors.AsType[*pgconn.PgError](err)
	codes := []string{codeNotSupported, codeNoPrivilege, codeUnknownFunction, codeUnknownTable, codeWrongState}
	return ok && slices.Contains(codes, server.Code)
}
