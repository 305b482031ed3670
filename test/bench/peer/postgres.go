package peer

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/jackc/pgx/v5/pgxpool"
)

// LockTable returns locks that are rows of a PostgreSQL table, with prepared statements. They
// try once, and have no renewal, queue or fencing token.
func LockTable(urls []string) (Library, error) {
	pool, err := pgxpool.New(context.Background(), urls[0])
	if err != nil {
		return nil, err
	}

	const create = "CREATE TABLE IF NOT EXISTS locks (key text PRIMARY KEY, token text NOT NULL, expires timestamptz NOT NULL)"
	_, err = pool.Exec(context.Background(), create)
	return func(key string) (Lock, error) { return &tableLock{pool: pool, key: key}, nil }, err
}

type tableLock struct {
	pool       *pgxpool.Pool
	key, token string
}

func (l *tableLock) Acquire() error {
	l.token = rand.Text()
	return l.changeRow("INSERT INTO locks VALUES ($1, $2, now() + interval '30 s') ON CONFLICT DO NOTHING")
}

func (l *tableLock) Release() error {
	return l.changeRow("DELETE FROM locks WHERE key = $1 AND token = $2")
}

func (l *tableLock) changeRow(statement string) error {
	result, err := l.pool.Exec(context.Background(), statement, l.key, l.token)
	if err == nil && result.RowsAffected() == 0 {
		return errors.New("another client has the lock")
	}
	return err
}
