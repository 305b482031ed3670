package compatibility

import (
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// The reader has the default period. Only the marker tells it of the writer's longer one.
const (
	defaultPeriod = 30 * time.Second

	writersPeriod        = 40 * time.Second
	writersPeriodSetting = "DEFAULT_TTL=40s"
)

// replicated is a PostgreSQL primary with one standby.
type replicated struct{ primary, standby *postgrestest.Server }

// forEachWriterWithStandby is like forEachWriter, with servers that the test may fail over.
func forEachWriterWithStandby(t *testing.T, replication postgrestest.Replication, test func(t *testing.T, old *version, db replicated)) {
	forEachWriter(t, "0.10.0", stores.Only("the marker is PostgreSQL's", stores.Postgres), func(t *testing.T, old *version, _ *stores.Store) {
		primary := postgrestest.Start(t)
		test(t, old, replicated{primary, primary.StartStandby(replication)})
	})
}

func (db replicated) settings(more ...string) []string {
	return append(more, "POSTGRES_URL="+postgrestest.URL(db.primary.Addr(), db.standby.Addr()))
}

// serve returns a sidecar that has stored its marker, which precedes any lock.
func (db replicated) serve(t *testing.T, v *version, settings ...string) *sidecar {
	t.Helper()
	s := v.serve(t, db.settings(settings...)...)
	s.acquire(t, "/locks/earlier")
	s.release("/locks/earlier")
	return s
}

// failOver promotes the standby once it has the marker. It returns a time just before the promotion.
func (db replicated) failOver() clock.Instant {
	db.standby.Disconnect(db.primary)
	db.primary.Kill()
	before := clock.BootTime()
	db.standby.Promote()
	return before
}

func TestStoredRunningPauseOnPostgres(t *testing.T) {
	forEachWriterWithStandby(t, postgrestest.Asynchronous, func(t *testing.T, old *version, db replicated) {
		writer := db.serve(t, old, writersPeriodSetting)
		promoted := db.failOver()
		awaitPause(t, writer)
		writer.Kill()

		wantPauseToEnd(t, current.start(t, db.settings()...), promoted, writersPeriod)
	})
}

func TestStoredFinishedPauseOnPostgres(t *testing.T) {
	forEachWriterWithStandby(t, postgrestest.Asynchronous, func(t *testing.T, old *version, db replicated) {
		writer := db.serve(t, old)
		db.failOver()
		awaitPause(t, writer)
		writer.acquire(t, "/locks/later")
		writer.Kill()

		db.standby.Exec("CHECKPOINT") // without the marker, a pause would count from here
		wantNoPause(t, current.start(t, db.settings()...))
	})
}

// The failover happens between the versions.
func TestStoredPeriodOnPostgres(t *testing.T) {
	forEachWriterWithStandby(t, postgrestest.Asynchronous, func(t *testing.T, old *version, db replicated) {
		db.serve(t, old, writersPeriodSetting).Kill()
		promoted := db.failOver()

		wantPauseToEnd(t, current.start(t, db.settings()...), promoted, writersPeriod)
	})
}

// Only the marker proves that the old primary's replication was synchronous.
func TestStoredSynchronousReplication(t *testing.T) {
	forEachWriterWithStandby(t, postgrestest.Synchronous, func(t *testing.T, old *version, db replicated) {
		db.serve(t, old).Kill()
		db.failOver()

		wantNoPause(t, current.start(t, db.settings()...))
	})
}

// A standby that has disconnected can still be promoted, and only the marker has a trace of it.
func TestStoredStandby(t *testing.T) {
	forEachWriterWithStandby(t, postgrestest.Asynchronous, func(t *testing.T, old *version, db replicated) {
		// Each key prefix has its own marker. One writer stops before the standby leaves, and one after.
		const connected, left = "KEY_PREFIX=connected:", "KEY_PREFIX=left:"
		db.serve(t, old, connected).Kill()
		writer := db.serve(t, old, left)
		db.standby.Disconnect(db.primary)
		writer.acquire(t, "/locks/later")
		writer.Kill()

		for _, prefix := range []string{connected, left} {
			grant := current.serve(t, db.settings(prefix)...).must(t, http.StatusCreated, "POST", "/locks/k?ttl=1h")
			if got := grant.ValidFor(); got > defaultPeriod {
				t.Errorf("validity with %s = %v, want at most %v", prefix, got, defaultPeriod)
			}
		}
	})
}
