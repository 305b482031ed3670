package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// endedGrantsSQL selects the ended grants that still have a row. A write deletes the others,
// so there are usually none.
const endedGrantsSQL = `SELECT key, fencing_token, xmax AS locker, tableoid AS grants FROM {{schema}}.lock_grants
	WHERE prefix = $1 AND key = ANY ($2::text[]) AND expires_at <= clock_timestamp()`

const hasEndedGrantsSQL = `SELECT EXISTS (` + endedGrantsSQL + `)`

// guardsSQL finds the open transactions that have locked those rows. Trying to lock a row would
// be simpler, but a concurrent write would take that for a guard.
//
// A row's xmax is either a transaction ID or the ID of a set of transactions (a multixact), and
// SQL cannot tell which. Both readings are tried, each only if it is in the valid range.
//
// A session holds a lock on the ID of its transaction, but not on that of a released savepoint.
// In that case the session is known only if it is the only one that guards any grant.
const guardsSQL = `WITH ended AS (` + endedGrantsSQL + `),
	lockers AS (
		SELECT key, fencing_token, grants, locker FROM ended
		UNION ALL
		SELECT key, fencing_token, grants, member.xid
		FROM ended JOIN pg_class ON oid = grants,
		pg_get_multixact_members(CASE WHEN locker <> '0' AND mxid_age(locker) BETWEEN 1 AND mxid_age(relminmxid) THEN locker END) AS member
		WHERE member.mode = 'keysh'),
	locks AS (SELECT pid, mode, database, relation, transactionid FROM pg_locks WHERE granted),
	here AS (SELECT * FROM locks WHERE database = (SELECT oid FROM pg_database WHERE datname = current_database())),
	sidecars AS (SELECT pid FROM here WHERE relation = '{{schema}}.lock_records'::regclass AND mode = 'RowShareLock')
	SELECT key, fencing_token, coalesce(
		session.pid,
		(SELECT min(pid) FROM here WHERE relation = grants AND mode = 'RowShareLock'
			AND NOT EXISTS (SELECT FROM sidecars WHERE sidecars.pid = here.pid) HAVING count(*) = 1),
		0)
	FROM lockers
	CROSS JOIN txid_snapshot_xmax(txid_current_snapshot()) AS recent
	LEFT JOIN locks AS session ON session.transactionid = locker AND session.mode = 'ExclusiveLock'
	WHERE CASE WHEN age(locker) > 0
		THEN txid_status(greatest(0, recent + age((recent % 4294967296)::text::xid) - age(locker))) = 'in progress' END
	AND NOT EXISTS (SELECT FROM sidecars WHERE sidecars.pid = session.pid)
	ORDER BY age(locker) DESC`

var _ record.GuardReader = (*backend)(nil)

// Guards implements [record.GuardReader]. The oldest transaction comes first.
func (b *backend) Guards(ctx context.Context, keys []store.Key) (guards []record.Guard, err error) {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = string(key)
	}

	err = b.pool.read(ctx, func(conn *pgx.Conn) error {
		// Reading pg_locks briefly blocks the server's lock manager, so avoid it if possible.
		var possible bool
		if err := conn.QueryRow(ctx, b.schema.expand(hasEndedGrantsSQL), b.prefix, names).Scan(&possible); err != nil || !possible {
			return err
		}

		rows, _ := conn.Query(ctx, b.schema.expand(guardsSQL), b.prefix, names) // CollectRows returns the error
		var err error
		guards, err = pgx.CollectRows(rows, pgx.RowToStructByPos[record.Guard])
		return err
	})
	return guards, err
}
