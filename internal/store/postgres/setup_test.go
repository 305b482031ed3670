package postgres

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	owner     = postgrestest.Role
	superuser = "admin"
)

// database is a database of one test.
type database struct {
	t      *testing.T
	server *postgrestest.Server
	name   string
}

func newDatabase(t *testing.T, server *postgrestest.Server, owner string) database {
	t.Helper()
	db := database{t, server, "db_" + strings.ToLower(rand.Text())}
	server.Exec(fmt.Sprintf("CREATE DATABASE %s OWNER %s", db.name, owner))
	return db
}

func createLogin(server *postgrestest.Server, name, options string) {
	server.Exec(fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '%s' %s", name, postgrestest.Password, options))
}

func (db database) url(role string) string { return db.server.ClientURL(role, db.name) }

// config has the default key prefix, so all its processes share their locks.
func (db database) config(role string) Config {
	c := newConfig(db.url(role))
	c.KeyPrefix = "lock:"
	return c
}

func (db database) open(role string) *process { return open(db.t, db.config(role)) }

// psql runs a script, and returns the rows of its queries.
func (db database) psql(role, script string) string {
	return strings.TrimSpace(db.server.Client(script, "psql", "--no-psqlrc", "-qAt", "-v", "ON_ERROR_STOP=1", db.url(role)))
}

func (db database) dump(role string, args ...string) string {
	dump := db.server.Client("", "pg_dump", append(args, db.url(role))...)
	return regexp.MustCompile(`(?m)^\\(un)?restrict .*\n`).ReplaceAllString(dump, "") // these lines have a random key
}

func (db database) runScript(as, sidecarRole string) {
	db.t.Helper()
	script, err := SchemaSQL(DefaultSchema, sidecarRole, nil)
	if err != nil {
		db.t.Fatal(err)
	}
	db.psql(as, script)
}

func (db database) wantNoSchema() {
	db.t.Helper()
	if got := db.psql(superuser, "SELECT count(*) FROM pg_namespace WHERE nspname = 'locksidecar'"); got != "0" {
		db.t.Error("the schema exists, want none")
	}
}

// wantUsable acquires a lock, guards a statement with it, and releases it.
func (db database) wantUsable(p *process, applicationRole string) {
	db.t.Helper()
	p.awaitReady()
	g := p.acquire(store.ClaimSpec{Key: "usable"})
	db.psql(applicationRole, fmt.Sprintf("SELECT locksidecar.check('usable', %d)", g.fence))
	g.release(0)
}

// afterQuery is a tracer that runs between a query and the return of its result.
type afterQuery func()

func (afterQuery) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return ctx
}

func (f afterQuery) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) { f() }

func TestSetUp(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	createLogin(server, "locks", "")

	t.Run("works as the guide describes", func(t *testing.T) {
		guide, err := os.ReadFile(filepath.Join(sidecartest.Root, "docs/deploy/stores/postgres.md"))
		if err != nil {
			t.Fatal(err)
		}
		role := regexp.MustCompile(`LOCKSIDECAR_POSTGRES_URL='?postgres://(\w+)`).FindSubmatch(guide)[1]
		command := regexp.MustCompile(`(?m)^locksidecar (schema .*) \|`).FindSubmatch(guide)[1]
		createLogin(server, string(role), "")
		db := newDatabase(t, server, owner)

		script := sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), nil, strings.Fields(string(command))...))
		db.psql(superuser, script.WantExit(0).Stdout.String())
		db.wantUsable(db.open(string(role)), string(role))
	})

	t.Run("by a superuser lets the owner dump and restore", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		db.runScript(superuser, "locks")
		db.wantUsable(db.open("locks"), "locks")

		restored := newDatabase(t, server, owner)
		restored.psql(owner, db.dump(owner))
		restored.wantUsable(restored.open("locks"), "locks")
	})

	t.Run("by another role lets the owner dump", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		db.psql(owner, "GRANT CREATE ON DATABASE "+db.name+" TO locks")
		db.open("locks").awaitReady()
		db.dump(owner)
	})

	t.Run("lets the owner dump tables that a superuser owns", func(t *testing.T) {
		db := newDatabase(t, server, superuser)
		db.runScript(superuser, "locks")
		server.Exec("ALTER DATABASE " + db.name + " OWNER TO " + owner)
		db.runScript(superuser, "locks")
		db.dump(owner)
	})

	t.Run("can be repeated after the creator has lost the right to create", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		db.psql(owner, "CREATE SCHEMA locksidecar; GRANT ALL ON SCHEMA locksidecar TO locks")
		db.open("locks").awaitReady()
		db.psql("locks", "REVOKE ALL ON ALL TABLES IN SCHEMA locksidecar FROM "+owner)
		db.psql(owner, "REVOKE CREATE ON SCHEMA locksidecar FROM locks")

		db.runScript(superuser, "locks")
		db.dump(owner)
	})

	t.Run("leaves the session's role unchanged", func(t *testing.T) {
		script := "BEGIN;" + schema(DefaultSchema).expand(createSQL) + "SELECT current_user; COMMIT"
		if got := newDatabase(t, server, owner).psql(superuser, script); got != superuser {
			t.Errorf("role after the script = %q, want %q", got, superuser)
		}
	})

	for name, permit := range map[string]string{
		"owns the database":      "ALTER DATABASE %[1]s OWNER TO %[2]s",
		"may create a schema":    "GRANT CREATE ON DATABASE %[1]s TO %[2]s",
		"owns an empty schema":   "CREATE SCHEMA locksidecar AUTHORIZATION %[2]s",
		"may create in a schema": "CREATE SCHEMA locksidecar; GRANT ALL ON SCHEMA locksidecar TO %[2]s",
	} {
		t.Run("outlasts a login whose group "+name, func(t *testing.T) {
			db := newDatabase(t, server, owner)
			group, first, second := db.name+"_group", db.name+"_a", db.name+"_b"
			server.Exec("CREATE ROLE " + group)
			createLogin(server, first, "IN ROLE "+group)
			createLogin(server, second, "IN ROLE "+group)
			db.psql(superuser, fmt.Sprintf(permit, db.name, group))

			db.wantUsable(db.open(first), first)
			server.Exec("DROP ROLE " + first)
			db.wantUsable(db.open(second), second)
		})
	}

	t.Run("can be left to an administrator", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		sidecar := sidecartest.Serve(t, sidecartest.Binary(t), "POSTGRES_URL="+db.url(owner), "POSTGRES_CREATE_SCHEMA=false")
		sidecar.Await("LOCKSIDECAR_POSTGRES_CREATE_SCHEMA is false")
		db.wantNoSchema()

		db.runScript(owner, owner)
		sidecar.Must(201, "POST", "/locks/k?wait=1m", "")
	})

	t.Run("accepts a schema that another connection creates during the check", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		b, err := newBackend(db.config(owner))
		verify.NoError(t, err)
		defer b.Close()

		config, err := pgx.ParseConfig(db.url(owner))
		verify.NoError(t, err)
		overtaken := false
		config.Tracer = afterQuery(func() {
			verify.NoError(t, b.ensureSchema(request(t), connect(t, db.url(owner))))
			overtaken = true
		})
		conn, err := pgx.ConnectConfig(request(t), config)
		verify.NoError(t, err)
		defer conn.Close(request(t))

		verify.NoError(t, b.ensureSchema(request(t), conn))
		verify.Equal(t, "the other connection came between the query and its result", overtaken, true)
	})

	// The server logs the whole text of a statement that fails.
	for name, prepare := range map[string]string{
		"a schema":       "",
		"in that schema": "CREATE SCHEMA locksidecar; GRANT USAGE ON SCHEMA locksidecar TO locks; GRANT CREATE ON DATABASE :DBNAME TO locks",
	} {
		t.Run("is not attempted by a role that may not create "+name, func(t *testing.T) {
			db := newDatabase(t, server, owner)
			db.psql(owner, prepare)
			logged := len(server.Log())

			p := db.open("locks")
			wantFailure(t, p.Ping(request(t)), store.ReasonAuthFailed, "locksidecar schema")
			if log := server.Log()[logged:]; strings.Contains(log, "permission denied") {
				t.Errorf("the server logged an error in %d lines, want none", strings.Count(log, "\n"))
			}

			db.runScript(owner, "locks")
			db.wantUsable(p, "locks")
		})
	}

	// A restore adds the primary keys one at a time, and an idle connection may not notice it.
	// Two sidecars could then each insert a record for the same key.
	t.Run("needs the records' primary key on an open connection", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		p := db.open(owner)
		db.wantUsable(p, owner)
		db.psql(owner, "ALTER TABLE locksidecar.lock_records DROP CONSTRAINT lock_records_pkey")

		_, err := p.claim(store.ClaimSpec{}).Acquire(request(t), 0)
		wantKind(t, err, store.ReasonUnavailable, incompleteMessage)
	})

	// A migration tool drops what its model lacks.
	t.Run("repairs what is missing", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		running := db.open(owner)
		db.wantUsable(running, owner)
		want := db.dump(owner, "--schema-only")

		for damage, stopsSidecars := range map[string]bool{
			"DELETE FROM locksidecar.lock_schema":                                    false,
			"DROP FUNCTION locksidecar.check":                                        false,
			"DROP INDEX locksidecar.lock_records_keep_hour_idx":                      false,
			"DROP FUNCTION locksidecar.lock_swap":                                    true,
			"DROP TABLE locksidecar.lock_schema":                                     true,
			"DROP TABLE locksidecar.lock_records":                                    true,
			"DROP TABLE locksidecar.lock_grants":                                     true,
			"ALTER TABLE locksidecar.lock_records DROP CONSTRAINT lock_records_pkey": true,
			"ALTER TABLE locksidecar.lock_grants DROP CONSTRAINT lock_grants_pkey":   true,
		} {
			db.psql(owner, damage)
			if err := db.open(owner).Ping(request(t)); stopsSidecars {
				wantFailure(t, err, store.ReasonUnavailable, "locksidecar schema")
			} else if err != nil {
				t.Errorf("Ping after %s = %v, want nil", damage, err)
			}

			db.runScript(superuser, owner)
			db.wantUsable(running, owner)
			if got := db.dump(owner, "--schema-only"); got != want {
				t.Errorf("schema after %s and the script:\n%s\nwant:\n%s", damage, got, want)
			}
			if got := db.psql(owner, "TABLE locksidecar.lock_schema"); got != "1" {
				t.Errorf("versions after %s and the script = %q, want 1", damage, got)
			}
		}
	})

	t.Run("does not change another version's schema", func(t *testing.T) {
		db := newDatabase(t, server, owner)
		db.runScript(owner, owner)
		db.psql(owner, "UPDATE locksidecar.lock_schema SET version = 2")

		const raiseException = "P0001"
		_, err := connect(t, db.url(owner)).Exec(request(t), schema(DefaultSchema).expand(createSQL))
		if !hasCode(err, raiseException) || !strings.Contains(err.Error(), DefaultSchema) {
			t.Errorf("the script = %v, want an exception that names the schema", err)
		}
	})
}
