package postgres

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func withPeriod(c Config, period time.Duration) Config {
	c.RestartGuard = period
	return c
}

// failOver promotes a standby. It lacks whatever was written since its Disconnect.
func failOver(primary, standby *postgrestest.Server) {
	primary.Kill()
	standby.Promote()
}

// wantPause returns the time that is left.
func wantPause(t *testing.T, name string, err error) time.Duration {
	t.Helper()
	guard, ok := errors.AsType[store.RestartGuardError](err)
	if !ok || !store.IsRecovering(err) || !store.IsCertain(err) {
		t.Fatalf("%s = %v, want a certain refusal by the restart guard", name, err)
	}
	return guard.Left()
}

// acquireOnNewPrimary repeats an acquisition while connections to the old primary fail.
func acquireOnNewPrimary(t *testing.T, claim store.Claim) (err error) {
	t.Helper()
	verify.Eventually(t, "the new primary responds", func() bool {
		_, err = claim.Acquire(request(t), 0)
		return err == nil || store.IsRecovering(err) && store.IsCertain(err)
	})
	return err
}

// wantMaxValidity acquires a lock, because the value applies to a response.
func (p *process) wantMaxValidity(situation string, want time.Duration) {
	p.t.Helper()
	g := p.acquire(store.ClaimSpec{Key: "validity"})
	verify.Equal(p.t, "MaxValidity "+situation, p.Traits().MaxValidity(), want)
	g.release(0)
}

func TestFailoverToAsynchronousStandbyPausesNewLocks(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	c := newConfig(postgrestest.URL(primary.Addr(), standby.Addr()))
	holder := open(t, c)
	kept := holder.acquire(store.ClaimSpec{Key: "kept"})
	holder.acquire(store.ClaimSpec{Key: "shared", Limit: store.Shared})
	waiter := holder.claim(store.ClaimSpec{Key: "kept", Waits: true})
	wantRefused(t, waiter)
	if w := holder.warning(diagnosis.CheckReplicas); w.Message == "" || w.Unsafe {
		t.Errorf("warning = %+v, want one that is not unsafe", w)
	}

	standby.Disconnect(primary)
	lost := holder.acquire(store.ClaimSpec{})
	failOver(primary, standby)

	// This sidecar starts after the failover, and has a shorter period than the holder.
	late := open(t, withPeriod(c, time.Millisecond))
	for _, spec := range []store.ClaimSpec{{Key: key}, {Key: key, Waits: true}, {Key: "shared", Limit: store.Shared}} {
		_, err := late.claim(spec).Acquire(request(t), 0)
		if left := wantPause(t, fmt.Sprintf("Acquire(%+v)", spec), err); left < longPeriod/2 || left > longPeriod {
			t.Errorf("the pause lasts another %v, want nearly %v", left, longPeriod)
		}
	}
	wantPause(t, "Ping", late.Ping(request(t)))
	info, _ := late.Inspect(request(t), key)
	wantPause(t, "Refusal of a free key", info.Refusal)

	wantPause(t, "Acquire by a running sidecar", acquireOnNewPrimary(t, holder.claim(store.ClaimSpec{Key: "new"})))
	kept.renew()
	holder.acquire(store.ClaimSpec{Key: store.Key("job").SuccessKeys()[0]})
	if err := lost.Renew(request(t), store.Renewal{TTL: longTTL}); !errors.Is(err, store.ErrGone) {
		t.Errorf("Renew of the lost lock = %v, want ErrGone", err)
	}
	if result, err := kept.Release(request(t), 0); err != nil || result.Fence != 0 {
		t.Errorf("Release = %+v, %v; want no hand-over and no error", result, err)
	}
	_, err := waiter.Acquire(request(t), 0)
	wantPause(t, "Acquire by the first waiter", err)
}

func TestPauseEndsOnceForAllSidecars(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	c := withPeriod(newConfig(postgrestest.URL(primary.Addr(), standby.Addr())), shortTTL)
	p := open(t, c)
	g := p.acquire(store.ClaimSpec{})
	waiter := p.claim(store.ClaimSpec{Waits: true})
	wantRefused(t, waiter)
	standby.Disconnect(primary)

	failed := time.Now()
	failOver(primary, standby)
	awaitGrant(t, p.claim(store.ClaimSpec{Key: "first"}))
	if took := time.Since(failed); took < shortTTL {
		t.Errorf("a lock was granted %v after the failure, want at least %v", took, shortTTL)
	}
	g.release(0)
	awaitGrant(t, waiter)
	open(t, c).acquire(store.ClaimSpec{Key: "of a later sidecar"})

	// No marker exists for a new key prefix. Only a checkpoint shows the age of the timeline.
	standby.Exec("CHECKPOINT")
	standby.Await("SELECT now() > checkpoint_time + interval '1.3 s' FROM pg_control_checkpoint()")
	open(t, withPeriod(newConfig(standby.URL()), shortTTL)).acquire(store.ClaimSpec{})

	standby.Exec("REVOKE EXECUTE ON FUNCTION pg_control_checkpoint FROM PUBLIC")
	wantPause(t, "Ping without the checkpoint's time", open(t, newConfig(standby.URL())).Ping(request(t)))
}

func TestFailoverBehindPoolerPausesNewLocks(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	pooler := postgrestest.StartPooler(t, primary.Addr())
	c := newConfig(pooler.URL())

	// With one connection, no new one can reveal the failover.
	c.URL = fixed(pooler.URL() + "&pool_max_conns=1")
	acquirer, releaser := open(t, c), open(t, c)
	acquirer.acquire(store.ClaimSpec{Key: "other"})
	g := releaser.acquire(store.ClaimSpec{Key: "queued"})
	wantRefused(t, releaser.claim(store.ClaimSpec{Key: "queued", Waits: true}))

	standby.Disconnect(primary)
	open(t, c).acquire(store.ClaimSpec{})
	standby.Promote()
	pooler.SetServer(standby.Addr())
	application := connect(t, pooler.URL())
	verify.Eventually(t, "the pooler uses the new primary", func() (promoted bool) {
		return application.QueryRow(request(t), "SELECT pg_last_wal_replay_lsn() IS NOT NULL").Scan(&promoted) == nil && promoted
	})

	_, err := acquirer.claim(store.ClaimSpec{}).Acquire(request(t), 0)
	wantPause(t, "Acquire", err)
	if result, err := g.Release(request(t), 0); err != nil || result.Fence != 0 {
		t.Errorf("Release = %+v, %v; want no hand-over and no error", result, err)
	}
}

// The engine decides on a grant before the connection is set up, which reveals the failover.
func TestGrantThatWasPreparedBeforePauseIsNotWritten(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	p := open(t, newConfig(postgrestest.URL(primary.Addr(), standby.Addr())))
	p.awaitReady()
	standby.Disconnect(primary)
	failOver(primary, standby)

	wantPause(t, "Acquire", acquireOnNewPrimary(t, p.claim(store.ClaimSpec{})))
	verify.Equal(t, "grants", standby.Exec("SELECT count(*) FROM locksidecar.lock_grants"), "0")
}

func TestSynchronousReplicationHasNoPauseAndNoCap(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Synchronous)
	c := newConfig(postgrestest.URL(primary.Addr(), standby.Addr()))
	open(t, c).wantMaxValidity("with a synchronous standby", 0)

	// This sidecar sees the end of synchronous replication, but the standby does not.
	degraded := newConfig(postgrestest.URL(primary.Addr(), standby.Addr()))
	witness := open(t, degraded)
	witness.awaitReady()
	standby.Disconnect(primary)
	primary.Set("synchronous_standby_names", "")
	witness.wantMaxValidity("after the end of synchronous replication", longPeriod)

	failOver(primary, standby)
	open(t, c).acquire(store.ClaimSpec{})
	wantPause(t, "Acquire after the end of synchronous replication", acquireOnNewPrimary(t, witness.claim(store.ClaimSpec{})))
	wantPause(t, "Ping of a later sidecar", open(t, degraded).Ping(request(t)))
}

func TestSynchronousReplicationThatNeverReachedTheStandbyProvesNothing(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	witness := open(t, newConfig(postgrestest.URL(primary.Addr(), standby.Addr())))
	witness.wantMaxValidity("with an asynchronous standby", longPeriod)
	standby.Disconnect(primary)
	witness.acquire(store.ClaimSpec{Key: "lost"})

	primary.Set("synchronous_standby_names", "*")
	verify.Eventually(t, "the sidecar sees the new setting", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond) // no standby confirms a write
		defer cancel()
		_ = witness.Ping(ctx)
		return witness.Traits().MaxValidity() == 0
	})

	failOver(primary, standby)
	wantPause(t, "Acquire", acquireOnNewPrimary(t, witness.claim(store.ClaimSpec{Key: "lost"})))
}

func TestValidityIsCappedOnlyWithStandby(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	c := newConfig(primary.URL())
	p := open(t, c)
	p.wantMaxValidity("without a standby", 0)

	primary.Restart()
	p.awaitReady()
	p.wantMaxValidity("after a restart", 0)

	slotted := open(t, newConfig(primary.URL()))
	slotted.awaitReady()
	primary.Exec("SELECT pg_create_physical_replication_slot('absent')")
	slotted.wantMaxValidity("with an unused slot", longPeriod)
	primary.Exec("SELECT pg_drop_replication_slot('absent')")

	idle := open(t, c)
	idle.awaitReady()
	standby := primary.StartStandby(postgrestest.Asynchronous)
	p.wantMaxValidity("after a standby has connected", longPeriod)
	open(t, withPeriod(c, 0)).wantMaxValidity("with the restart guard off", 0)

	standby.Disconnect(primary)
	open(t, c).wantMaxValidity("of a new sidecar while the standby is disconnected", longPeriod)
	idle.wantMaxValidity("of a sidecar that never saw the standby", longPeriod)
}

func TestServiceWithoutFunctionsHasNoRestartGuard(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	primary.StartStandby(postgrestest.Asynchronous)
	const failing = `CREATE OR REPLACE FUNCTION public.pg_current_wal_lsn() RETURNS pg_lsn LANGUAGE plpgsql AS $$BEGIN RAISE SQLSTATE '%s'; END$$`

	for _, restriction := range []string{
		"REVOKE EXECUTE ON FUNCTION pg_get_replication_slots FROM PUBLIC",
		"GRANT EXECUTE ON FUNCTION pg_get_replication_slots TO PUBLIC; ALTER FUNCTION pg_current_wal_lsn RENAME TO hidden",
		fmt.Sprintf(failing, codeWrongState),
		fmt.Sprintf(failing, codeNotSupported),
	} {
		primary.Exec(restriction)
		open(t, newConfig(primary.URL())).wantMaxValidity("after "+restriction, 0)
	}
	if w := open(t, newConfig(primary.URL())).warning(diagnosis.CheckReplicas); !w.Unsafe {
		t.Errorf("warning = %+v, want an unsafe one", w)
	}
}

func TestRunningSidecarContinuesAfterAFunctionIsRevoked(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	writer := open(t, newConfig(primary.URL()))
	held := writer.acquire(store.ClaimSpec{Key: "held"})
	idle := open(t, newConfig(primary.URL()))
	idle.awaitReady()

	primary.Exec("REVOKE EXECUTE ON FUNCTION pg_get_replication_slots FROM PUBLIC")
	verify.NoError(t, held.Renew(request(t), store.Renewal{TTL: time.Minute}))
	verify.NoError(t, idle.Ping(request(t)))
	idle.acquire(store.ClaimSpec{Key: "new"})
}

func TestMarkerNeedsNoPrivilegeAndIsNoLock(t *testing.T) {
	t.Parallel()
	db := database{t, postgrestest.Start(t), postgrestest.Database}
	db.server.Exec("CREATE ROLE restricted LOGIN PASSWORD '" + postgrestest.Password + "'")
	db.runScript(superuser, "restricted")
	const markers = "SELECT count(*) FROM locksidecar.lock_records WHERE keep_until = 'infinity'"

	// A role that can only read the tables still gets the state of a lock.
	db.server.Exec("REVOKE INSERT, UPDATE ON locksidecar.lock_records FROM " + owner)
	if _, err := open(t, db.config(owner)).Inspect(request(t), key); err != nil {
		t.Errorf("Inspect by a role that cannot write = %v, want nil", err)
	}
	verify.Equal(t, "markers after a read by that role", db.server.Exec(markers), "0")

	reader := db.config("restricted")
	reader.NeverAcquires = true
	open(t, reader).awaitReady()
	verify.Equal(t, "markers after a command that acquires nothing", db.server.Exec(markers), "0")

	p := open(t, db.config("restricted"))
	p.awaitReady()
	verify.Equal(t, "markers", db.server.Exec(markers), "1")
	verify.Equal(t, "rows with the key prefix", db.server.Exec("SELECT count(*) FROM locksidecar.lock_records WHERE prefix = 'lock:'"), "0")

	// Nothing has changed, so a later sidecar does not write.
	const version = "SELECT version FROM locksidecar.lock_records"
	before := db.server.Exec(version)
	open(t, db.config("restricted")).awaitReady()
	verify.Equal(t, "version of the marker", db.server.Exec(version), before)
}
