package compatibility

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// forEachCreator runs test with each version as the one that creates the schema in an
// empty database.
func forEachCreator(t *testing.T, test func(t *testing.T, creator, other *version, db *stores.Database)) {
	buildBoth(t)
	t.Run("release creates", func(t *testing.T) { test(t, latest, current, stores.Postgres.Start(t).Database) })
	t.Run("current creates", func(t *testing.T) { test(t, current, latest, stores.Postgres.Start(t).Database) })
}

func TestSchemaOfFirstSidecarServesBothVersions(t *testing.T) {
	forEachCreator(t, func(t *testing.T, creator, other *version, db *stores.Database) {
		setting := "POSTGRES_URL=" + db.OwnerURL()
		first := creator.serve(t, setting)
		grant := first.must(t, http.StatusCreated, "POST", "/locks/earlier")
		second := other.serve(t, setting)

		g := guard{t, connect(t, db.OwnerURL()), "SELECT locksidecar.check($1, $2)"}
		g.wantValid(grant)
		g.testGrants(first, second)
		g.testGrants(second, first)
	})
}

func TestSchemaOfScriptServesBothVersions(t *testing.T) {
	forEachCreator(t, func(t *testing.T, creator, other *version, db *stores.Database) {
		schema := newManagedSchema(t, db)
		schema.runScript(creator)
		first := other.serve(t, schema.settings()...)
		second := creator.serve(t, schema.settings()...)
		grant := first.must(t, http.StatusCreated, "POST", "/locks/earlier")

		g := schema.guard()
		g.testGrants(first, second)
		g.testGrants(second, first)

		// The other version's script harms neither running sidecars nor their locks.
		schema.runScript(other)
		g.wantValid(grant)
		first.must(t, http.StatusOK, "PATCH", "/locks/earlier")
		g.testGrants(first, second)
		g.testGrants(second, first)
	})
}

// managedSchema is created by an administrator, for sidecars and an application that may not.
type managedSchema struct {
	t                    *testing.T
	db                   *stores.Database
	sidecarRole, appRole *url.Userinfo
}

func newManagedSchema(t *testing.T, db *stores.Database) managedSchema {
	return managedSchema{t: t, db: db, sidecarRole: newRole(t, db, "sidecar"), appRole: newRole(t, db, "app")}
}

func (s managedSchema) runScript(v *version) {
	script := v.mustRun(s.t, nil, "schema", "--schema", "locks", "--role", s.sidecarRole.Username(), "--app-role", s.appRole.Username())
	s.db.Exec(s.t, script)
}

func (s managedSchema) settings() []string {
	return []string{"POSTGRES_URL=" + s.db.URL(s.sidecarRole), "POSTGRES_SCHEMA=locks", "KEY_PREFIX=shop:"}
}

func (s managedSchema) guard() guard {
	return guard{s.t, connect(s.t, s.db.URL(s.appRole)), "SELECT locks.check(key => $1, token => $2, prefix => 'shop:')"}
}

// newRole creates a role that may only connect.
func newRole(t *testing.T, db *stores.Database, suffix string) *url.Userinfo {
	t.Helper()
	name := db.Name + "_" + suffix
	db.Exec(t, fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD 'secret'", name))
	return url.UserPassword(name, "secret")
}

// connect opens a connection that is closed when the test ends.
func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// guard is an application that calls the SQL function check.
type guard struct {
	t     *testing.T
	conn  *pgx.Conn
	query string // takes the key and the fencing token
}

// testGrants checks the guard for grants of one sidecar, and that the other one respects it.
func (g guard) testGrants(holder, other *sidecar) {
	t := g.t
	t.Helper()
	const key = "stock 1/ü"
	lock := "/locks/" + url.PathEscape(key)

	// A guard outlasts the release of its grant.
	first := holder.must(t, http.StatusCreated, "POST", lock+"?wait=1m")
	g.exec("BEGIN")
	g.wantValid(first)
	holder.must(t, http.StatusNoContent, "DELETE", lock)
	other.must(t, http.StatusConflict, "POST", lock)
	g.exec("COMMIT")
	g.wantInvalid(first)

	// The other sidecar's writes keep a valid grant, and end a broken one.
	second := holder.must(t, http.StatusCreated, "POST", lock+"?wait=1m&shared=true")
	third := other.must(t, http.StatusCreated, "POST", lock+"?shared=true")
	g.wantValid(second)
	g.wantValid(third)
	other.must(t, http.StatusNoContent, "DELETE", lock)
	g.wantValid(second)
	g.wantInvalid(third)

	other.mustRun(t, other.settings, "break", key, "--yes", "--dead")
	g.wantInvalid(second)
	holder.must(t, http.StatusGone, "PATCH", lock)
	holder.must(t, http.StatusGone, "DELETE", lock)

	// A grant that one version offers to the other can be guarded, until it expires.
	other.must(t, http.StatusCreated, "POST", lock)
	awaitGrant := holder.enqueue(t, lock+"?wait=1m&renew=false&ttl=2s")
	other.must(t, http.StatusNoContent, "DELETE", lock)
	offered := awaitGrant()
	g.wantValid(offered)
	verify.Eventually(t, "the check rejects the expired grant", func() bool { return g.check(offered) != nil })
	g.wantInvalid(offered)
	holder.must(t, http.StatusGone, "DELETE", lock)
}

func (g guard) exec(statement string) {
	g.t.Helper()
	if _, err := g.conn.Exec(g.t.Context(), statement); err != nil {
		g.t.Fatalf("%s: %v", statement, err)
	}
}

func (g guard) check(grant response) error {
	var valid bool
	err := g.conn.QueryRow(g.t.Context(), g.query, grant.Key, grant.FencingToken).Scan(&valid)
	if err == nil && !valid {
		return errors.New("the function returned false")
	}
	return err
}

func (g guard) wantValid(grant response) {
	g.t.Helper()
	if err := g.check(grant); err != nil {
		g.t.Fatalf("check of a held lock: %v; the grant is %s", err, grant.Body)
	}
}

func (g guard) wantInvalid(grant response) {
	g.t.Helper()
	err := g.check(grant)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); !ok || refusal.Code != "LS001" {
		g.t.Errorf("check of an ended grant = %v, want SQLSTATE LS001; the grant is %s", err, grant.Body)
	}
}
