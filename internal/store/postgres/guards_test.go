package postgres

import (
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func (tx transaction) pid() int { return int(tx.conn.PgConn().PID()) }

// awaitSession waits until Inspect reports a transaction, and checks the other views.
func (t *guardTest) awaitSession(key store.Key, pid int) {
	t.Helper()
	var info store.LockInfo
	verify.Eventually(t, "Inspect reports the transaction", func() bool {
		info = t.inspect(key)
		return info.Guarded
	})
	if info.State != store.LockHeld || info.SessionPID != pid || info.Holder == nil {
		t.Errorf("Inspect(%q) = %+v, want held, with the former holder and session %d", key, info, pid)
	}

	if page, err := t.second.Scan(request(t.T), ""); err != nil || !slices.Contains(page.Keys, key) {
		t.Errorf("Scan = %v, %v, want %q", page.Keys, err, key)
	}
	verify.Eventually(t, "a refusal names the session", func() bool {
		return wantRefused(t.T, t.second.claim(store.ClaimSpec{Key: key})).SessionPID == pid
	})
}

func (t *guardTest) inspect(key store.Key) store.LockInfo {
	t.Helper()
	info, err := t.second.Inspect(request(t.T), key)
	if err != nil {
		t.Fatalf("Inspect(%q) = %v, want nil", key, err)
	}
	return info
}

func (t *guardTest) wantFree(key store.Key) {
	t.Helper()
	if info := t.inspect(key); info.State != store.LockFree || info.Guarded {
		t.Errorf("Inspect(%q) = %+v, want free", key, info)
	}
}

func TestViewsNameTheGuardingSession(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	c := newConfig(server.URL())
	test := &guardTest{t, server, c, open(t, c), open(t, c)}
	test.first.awaitReady()

	// A released savepoint leaves no trace of its session, unless no other session has a guard.
	g := test.first.acquire(store.ClaimSpec{Key: "savepoint"})
	nested := test.begin("READ COMMITTED")
	execute(t, nested.conn, "SAVEPOINT nested")
	nested.wantCurrent(g)
	execute(t, nested.conn, "RELEASE nested")
	g.release(0)
	test.awaitSession(g.key, nested.pid())

	test.guard(test.first.acquire(store.ClaimSpec{Key: "bystander"}))
	test.awaitSession(g.key, 0)
	nested.commit()
	test.wantFree(g.key)

	for key, end := range ends {
		g, tx := test.expiring(test.first, store.ClaimSpec{Key: key})
		end(test, g)
		test.awaitSession(key, tx.pid())
		tx.commit()
		test.wantFree(key)
	}

	// Several transactions lock the row through a multixact.
	g = test.first.acquire(store.ClaimSpec{Key: "several"})
	older, newer := test.guard(g), test.guard(g)
	g.renew()
	g.release(0)
	test.awaitSession(g.key, older.pid())
	older.commit()
	test.awaitSession(g.key, newer.pid())
	newer.commit()
	test.wantFree(g.key)
}
