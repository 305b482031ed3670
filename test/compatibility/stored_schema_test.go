package compatibility

import (
	"net/http"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

var onlyPostgres = stores.Only("the schema is PostgreSQL's", stores.Postgres)

func TestStoredSchemaOfFirstSidecar(t *testing.T) {
	forEachWriter(t, "0.4.0", onlyPostgres, func(t *testing.T, old *version, store *stores.Store) {
		writer := old.serve(t, store.Settings()...)
		grant := writer.acquire(t, "/locks/earlier?ttl=10m")
		writer.Kill()

		first := current.serve(t, store.Settings()...)
		second := current.serve(t, store.Settings()...)
		g := guard{t, connect(t, store.Database.OwnerURL()), "SELECT locksidecar.check($1, $2)"}
		g.wantValid(grant)
		g.testGrants(first, second)
	})
}

func TestStoredSchemaOfScript(t *testing.T) {
	forEachWriter(t, "0.4.0", onlyPostgres, func(t *testing.T, old *version, store *stores.Store) {
		schema := newManagedSchema(t, store.Database)
		schema.runScript(old)
		writer := old.serve(t, schema.settings()...)
		grant := writer.acquire(t, "/locks/earlier?ttl=10m")
		writer.Kill()

		first := current.serve(t, schema.settings()...)
		second := current.serve(t, schema.settings()...)
		g := schema.guard()
		g.wantValid(grant)
		g.testGrants(first, second)

		// The current script keeps the data.
		schema.runScript(current)
		g.wantValid(grant)
		first.must(t, http.StatusConflict, "POST", "/locks/earlier")
		g.testGrants(first, second)
	})
}
