package fencing

import (
	"context"
	"database/sql"
	"errors"
)

// LedgerTable is an append-only log of one stock. The unique constraint lets
// only one entry follow each entry.
const LedgerTable = `CREATE TABLE ledger (
	number BIGINT NOT NULL UNIQUE,
	stock  BIGINT NOT NULL,
	fence  BIGINT NOT NULL
)`

// Entry is a row of the ledger.
type Entry struct {
	Number, Stock, Fence int64
}

// ReadLedger appends a copy of the last entry with the caller's token, and
// returns it. The copy takes the number that an earlier holder would append
// next. ReadLedger returns ErrStale if a later holder has read the ledger.
func ReadLedger(ctx context.Context, db *sql.DB, fence int64) (Entry, error) {
	for {
		var last Entry
		row := db.QueryRowContext(ctx, `SELECT number, stock, fence FROM ledger ORDER BY number DESC LIMIT 1`)
		err := row.Scan(&last.Number, &last.Stock, &last.Fence)
		if err != nil && !errors.Is(err, sql.ErrNoRows) {
			return Entry{}, err
		}
		if last.Fence > fence {
			return Entry{}, ErrStale
		}

		last.Fence = fence
		entry, err := AppendLedger(ctx, db, last, last.Stock)
		if !errors.Is(err, ErrStale) {
			return entry, err
		}
		// Another holder appended first. Its token decides who may continue.
	}
}

// AppendLedger appends the new stock after the caller's previous entry. It
// returns ErrStale if another holder has appended since then.
func AppendLedger(ctx context.Context, db *sql.DB, previous Entry, stock int64) (Entry, error) {
	const insert = `INSERT INTO ledger (number, stock, fence) VALUES ($1, $2, $3) ON CONFLICT (number) DO NOTHING`

	next := Entry{Number: previous.Number + 1, Stock: stock, Fence: previous.Fence}
	return next, changeRow(ctx, db, insert, next.Number, next.Stock, next.Fence)
}
