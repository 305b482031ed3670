package fencing

import (
	"context"
	"database/sql"
	"errors"
)

// AccountsTable stores the highest fencing token that has read each row.
const AccountsTable = `CREATE TABLE accounts (
	id      TEXT PRIMARY KEY,
	balance BIGINT NOT NULL,
	fence   BIGINT NOT NULL DEFAULT 0
)`

const (
	readBalance  = `UPDATE accounts SET fence = $1 WHERE id = $2 AND fence <= $1 RETURNING balance`
	writeBalance = `UPDATE accounts SET balance = $3 WHERE id = $2 AND fence = $1`
)

// ReadBalance reads the balance and records the token atomically, so that no
// earlier holder can change the balance afterwards. It returns ErrStale if a
// later holder has read it, or the account does not exist.
func ReadBalance(ctx context.Context, db *sql.DB, account string, fence int64) (int64, error) {
	var balance int64
	err := db.QueryRowContext(ctx, readBalance, fence, account).Scan(&balance)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, ErrStale
	}
	return balance, err
}

// WriteBalance returns ErrStale unless the latest ReadBalance had the same token.
func WriteBalance(ctx context.Context, db *sql.DB, account string, balance, fence int64) error {
	return changeRow(ctx, db, writeBalance, fence, account, balance)
}

// changeRow executes a statement, and returns ErrStale if it changes no row.
func changeRow(ctx context.Context, db *sql.DB, statement string, args ...any) error {
	result, err := db.ExecContext(ctx, statement, args...)
	if err != nil {
		return err
	}

	switch n, err := result.RowsAffected(); {
	case err != nil:
		return err
	case n == 0:
		return ErrStale
	}
	return nil
}
