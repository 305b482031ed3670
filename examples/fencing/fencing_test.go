package fencing

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	_ "modernc.org/sqlite" // needs no cgo

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// holders returns the fencing tokens of a revoked holder and of its successor.
func holders(t *testing.T) (stale, current int64) {
	t.Helper()
	p := sidecartest.Start(t)
	stale = acquire(t, p, "first")
	p.Must(204, "DELETE", "/locks/resource?force=true", "")
	current = acquire(t, p, "second")
	if stale >= current {
		t.Fatalf("fencing tokens = %d, then %d; want them to rise", stale, current)
	}
	return stale, current
}

func acquire(t *testing.T, p *sidecartest.Process, owner string) int64 {
	t.Helper()
	var response struct {
		Fence int64 `json:"fencing_token"`
	}
	if err := json.Unmarshal([]byte(p.Must(201, "POST", "/locks/resource", "owner="+owner)), &response); err != nil {
		t.Fatal(err)
	}
	return response.Fence
}

// readStock reads a stock as the holder of a token. It also returns that holder's write.
type readStock func(fence int64) (stock int64, write func(stock int64) error, err error)

// Each order lists the steps of the former holder A and the current holder B. Both
// try to sell the only item.
func TestOnlyItemIsSoldOnce(t *testing.T) {
	a, b := holders(t)
	tokens := map[string]int64{"A": a, "B": b}
	postgres := startPostgres(t)

	for name, newStock := range map[string]func(*testing.T) readStock{
		"conditional/PostgreSQL": func(t *testing.T) readStock { return accountStock(t, postgres) },
		"conditional/SQLite":     func(t *testing.T) readStock { return accountStock(t, openSQLite(t)) },
		"unique/PostgreSQL":      func(t *testing.T) readStock { return ledgerStock(t, postgres) },
		"unique/SQLite":          func(t *testing.T) readStock { return ledgerStock(t, openSQLite(t)) },
		"object":                 objectStock,
		"idempotency":            walletStock,
	} {
		for order, want := range map[string]string{
			"A reads, A writes, B reads, B writes": "A",
			"A reads, B reads, A writes, B writes": "B",
			"A reads, B reads, B writes, A writes": "B",
			"B reads, A reads, A writes, B writes": "B",
			"B reads, A reads, B writes, A writes": "B",
			"B reads, B writes, A reads, A writes": "B",
		} {
			t.Run(name+"/"+order, func(t *testing.T) {
				read := newStock(t)
				if got := sell(t, read, tokens, order); got != want {
					t.Errorf("sold by %q, want only by %q", got, want)
				}
				if stock, _, err := read(b); stock != 0 || err != nil {
					t.Errorf("stock afterwards = %d, %v; want 0, nil", stock, err)
				}
			})
		}
	}
}

// sell runs the steps, and returns the names of the holders that sold an item.
func sell(t *testing.T, read readStock, tokens map[string]int64, order string) (sellers string) {
	t.Helper()
	stocks := make(map[string]int64)
	writes := make(map[string]func(int64) error)

	for step := range strings.SplitSeq(order, ", ") {
		holder, action, _ := strings.Cut(step, " ")
		var err error
		switch {
		case action == "reads":
			stocks[holder], writes[holder], err = read(tokens[holder])
		case stocks[holder] > 0:
			err = writes[holder](stocks[holder] - 1)
			if err == nil {
				sellers += holder
			}
		}
		if err != nil && !errors.Is(err, ErrStale) {
			t.Fatalf("%s: %v", step, err)
		}
	}
	return sellers
}

func accountStock(t *testing.T, db *sql.DB) readStock {
	mustExec(t, db, `DROP TABLE IF EXISTS accounts`)
	mustExec(t, db, AccountsTable)
	mustExec(t, db, `INSERT INTO accounts (id, balance) VALUES ('tv', 1)`)

	return func(fence int64) (int64, func(int64) error, error) {
		stock, err := ReadBalance(t.Context(), db, "tv", fence)
		return stock, func(stock int64) error { return WriteBalance(t.Context(), db, "tv", stock, fence) }, err
	}
}

func ledgerStock(t *testing.T, db *sql.DB) readStock {
	mustExec(t, db, `DROP TABLE IF EXISTS ledger`)
	mustExec(t, db, LedgerTable)

	read := func(fence int64) (int64, func(int64) error, error) {
		entry, err := ReadLedger(t.Context(), db, fence)
		return entry.Stock, func(stock int64) error {
			_, err := AppendLedger(t.Context(), db, entry, stock)
			return err
		}, err
	}
	addItem(t, read)
	return read
}

func objectStock(t *testing.T) readStock {
	server := httptest.NewServer(new(objectStore))
	t.Cleanup(server.Close)

	read := func(fence int64) (int64, func(int64) error, error) {
		object, err := ReadObject(t.Context(), server.URL, fence)
		return int64(len(object.Data)), func(stock int64) error {
			_, err := WriteObject(t.Context(), server.URL, object, strings.Repeat("x", int(stock)))
			return err
		}, err
	}
	addItem(t, read)
	return read
}

func walletStock(*testing.T) readStock {
	wallet := NewWallet(1)

	return func(fence int64) (int64, func(int64) error, error) {
		balance, err := wallet.Balance(fence)
		return balance, func(rest int64) error {
			_, err := wallet.Charge(fmt.Sprint("order-", fence), balance-rest, fence)
			return err
		}, err
	}
}

// addItem fills a resource that does not exist yet.
func addItem(t *testing.T, read readStock) {
	t.Helper()
	_, write, err := read(1)
	if err != nil {
		t.Fatal(err)
	}
	if err := write(1); err != nil {
		t.Fatal(err)
	}
}

func TestIdempotencyKeyChargesOnce(t *testing.T) {
	wallet := NewWallet(100)
	for fence, wantFirst := range []bool{true, false} {
		if _, err := wallet.Balance(int64(fence)); err != nil {
			t.Fatal(err)
		}
		if first, err := wallet.Charge("order-1", 30, int64(fence)); first != wantFirst || err != nil {
			t.Errorf("charge with token %d = %v, %v; want %v, nil", fence, first, err, wantFirst)
		}
	}

	if balance, err := wallet.Balance(1); balance != 70 || err != nil {
		t.Errorf("balance = %d, %v; want 70, nil", balance, err)
	}
}

func TestGuideShowsTheTestedStatements(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/locking.md")
	if err != nil {
		t.Fatal(err)
	}

	for _, statement := range []string{readBalance, writeBalance} {
		if !strings.Contains(string(guide), statement) {
			t.Errorf("docs/guides/locking.md lacks %s", statement)
		}
	}
}

func openSQLite(t *testing.T) *sql.DB {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+t.TempDir()+"/test.db")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func mustExec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if _, err := db.ExecContext(t.Context(), statement); err != nil {
		t.Fatalf("%s: %v", statement, err)
	}
}
