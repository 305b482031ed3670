package postgres

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// readCommittedSQL overrides the role's default until the commit. With a higher level, a conflict
// on one key would fail the calls for other keys. SET TRANSACTION would log a warning.
const readCommittedSQL = `SET transaction_isolation = 'read committed'`

// Settings for writes. They last until the commit.
const (
	// lockTimeoutSQL limits a wait for a locked row. Another sidecar's write ends sooner. An
	// operator's open transaction must not occupy the connections that all keys need.
	lockTimeoutSQL = `set_config('lock_timeout', '100ms', true)`

	// genericPlansSQL makes lock_swap reuse its plans. PostgreSQL would otherwise plan its
	// INSERT into lock_grants for every grant and renewal, which takes longer than running it.
	genericPlansSQL = `set_config('plan_cache_mode', 'force_generic_plan', true)`

	// useIndexesSQL does for a batch's own lookups what lock_swap does for itself. The tables
	// change much faster than their statistics, which can make a scan look cheaper.
	useIndexesSQL = `set_config('enable_seqscan', 'off', true)`
)

// send runs the calls as one transaction, in one round trip. Separate transactions would need
// a pipeline, in which a pooler can reassign the server connection too early.
//
// The reads come first, so that they see only committed data. The writes are one statement, so
// that no row is locked while the server waits for more of them.
func (b *backend) send(ctx context.Context, conn *pgx.Conn, calls []*call) error {
	var batch pgx.Batch
	batch.Queue(readCommittedSQL)

	var writes []*call
	for _, c := range calls {
		if c.change == nil {
			b.queueRead(&batch, c)
		} else {
			writes = append(writes, c)
		}
	}

	switch {
	case len(writes) > 0 && len(calls) > 1:
		b.queueWrites(&batch, writes)
	case len(writes) > 0:
		b.queueOnlyWrite(&batch, writes[0])
	}
	return conn.SendBatch(ctx, &batch).Close()
}

func (b *backend) queueRead(batch *pgx.Batch, c *call) {
	batch.Queue(b.statements.load, b.prefix, c.key).QueryRow(func(result pgx.Row) error {
		err := scanFromPrimary(result, &c.now, &c.version, &c.data)
		c.wasRead = err == nil
		return err
	})
}

func (b *backend) queueOnlyWrite(batch *pgx.Batch, c *call) {
	batch.Queue(`SELECT ` + genericPlansSQL + `, ` + useIndexesSQL + `, ` + lockTimeoutSQL)

	w := c.change
	query := batch.Queue(b.statements.swap, b.prefix, c.key, w.old.Version, w.data, w.keepUntil, w.currentTokens, w.expiries, w.endedTokens, w.channels)
	query.QueryRow(func(result pgx.Row) error { return c.scanWrite(result) })
}

// queueWrites sorts the writes, so that two batches that create the same keys cannot deadlock.
func (b *backend) queueWrites(batch *pgx.Batch, writes []*call) {
	slices.SortStableFunc(writes, func(a, b *call) int { return strings.Compare(a.key, b.key) })

	batch.Queue(`SELECT ` + genericPlansSQL + `, ` + useIndexesSQL)
	query := batch.Queue(b.statements.swapAll, b.prefix,
		column(writes, func(c *change) string { return string(c.old.Key) }),
		column(writes, func(c *change) int64 { return c.old.Version }),
		column(writes, func(c *change) *string { return c.data }),
		column(writes, func(c *change) time.Time { return c.keepUntil }),
		column(writes, func(c *change) string { return arrayText(c.currentTokens, formatToken) }),
		column(writes, func(c *change) string { return arrayText(c.expiries, formatTime) }),
		column(writes, func(c *change) string { return arrayText(c.endedTokens, formatToken) }),
		column(writes, func(c *change) string { return "{" + strings.Join(c.channels, ",") + "}" }))

	query.Query(func(rows pgx.Rows) error {
		for _, c := range writes {
			if !rows.Next() {
				return cmp.Or(rows.Err(), pgx.ErrNoRows)
			}
			if err := c.scanWrite(rows); err != nil {
				return err
			}
		}
		return nil
	})
}

func (c *call) scanWrite(result pgx.Row) error {
	return result.Scan(&c.now, &c.version, &c.guarded, &c.newerVersion, &c.data)
}

func column[T any](writes []*call, value func(*change) T) (values []T) {
	for _, c := range writes {
		values = append(values, value(c.change))
	}
	return values
}

// arrayText returns the text of an array whose elements need no quotes. PostgreSQL has no
// array of arrays with different lengths.
func arrayText[T any](elements []T, format func(T) string) string {
	var texts []string
	for _, element := range elements {
		texts = append(texts, format(element))
	}
	return "{" + strings.Join(texts, ",") + "}"
}

func formatToken(token int64) string { return strconv.FormatInt(token, 10) }

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
