package examples

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func TestCheckedTransactions(t *testing.T) {
	for name, command := range map[string]func(*testing.T, *postgrestest.Server) []string{
		"Python": func(_ *testing.T, server *postgrestest.Server) []string {
			client := filepath.Join(sidecartest.Root, "clients/python/src")
			return []string{"env", "DATABASE_URL=" + server.URL(), "PYTHONPATH=" + client, "/usr/bin/python3", "-B", "python/stock.py"}
		},
		"JDBC": func(t *testing.T, server *postgrestest.Server) []string {
			java := javaCommand(t, "Stock")
			java[slices.Index(java, "-cp")+1] += ":/usr/share/java/postgresql.jar"
			url := fmt.Sprintf("jdbc:postgresql://%s/%s?user=%s&password=%s", server.Addr(), postgrestest.Database, postgrestest.Role, postgrestest.Password)
			return append([]string{"env", "JDBC_URL=" + url}, java...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.command = command(t, s.server)

			s.sellsEachItemOnce()
			s.commitsAfterLoss()
			s.changesNothingAfterLoss()
		})
	}
}

// shop is a database with stock, and a program that sells it.
type shop struct {
	worker
	server *postgrestest.Server
	other  *sidecartest.Process // another host's sidecar
	db     *pgx.Conn
}

func newShop(t *testing.T) *shop {
	server := postgrestest.Start(t)
	serve := func() *sidecartest.Process {
		return sidecartest.Serve(t, sidecartest.Binary(t), "POSTGRES_URL="+server.URL())
	}
	db, err := pgx.Connect(t.Context(), server.URL())
	if err != nil {
		t.Fatal(err)
	}

	s := &shop{worker: worker{t: t, sidecar: serve()}, server: server, other: serve(), db: db}
	s.exec("CREATE TABLE stock (id integer PRIMARY KEY, quantity integer NOT NULL); INSERT INTO stock VALUES (1, 2), (2, 5), (3, 5)")
	return s
}

func (s *shop) exec(sql string) {
	s.t.Helper()
	if _, err := s.db.Exec(s.t.Context(), sql); err != nil {
		s.t.Fatalf("%s: %v", sql, err)
	}
}

func (s *shop) wantQuantity(item, want string) {
	s.t.Helper()
	if got := s.server.Exec("SELECT quantity FROM stock WHERE id = " + item); got != want {
		s.t.Errorf("quantity of item %s = %s, want %s", item, got, want)
	}
}

func (s *shop) sellsEachItemOnce() {
	var results []string
	for _, buyer := range []*sidecartest.Process{s.start("1"), s.start("1"), s.start("1")} {
		results = append(results, strings.TrimSpace(buyer.WantExit(0).Stdout.String()))
	}
	if slices.Sort(results); !slices.Equal(results, []string{"sold", "sold", "sold out"}) {
		s.t.Errorf("results of three buyers = %q, want two sales", results)
	}
	s.wantQuantity("1", "0")
}

// The lock is lost after the check. The transaction still excludes the next holder.
func (s *shop) commitsAfterLoss() {
	s.exec("BEGIN; LOCK TABLE stock")
	buyer := s.start("2")
	s.server.Await("SELECT true FROM pg_locks WHERE relation = 'stock'::regclass AND NOT granted")
	s.sidecar.Must(204, "DELETE", "/locks/stock/2?force=true", "")
	s.other.Must(409, "POST", "/locks/stock/2", "")

	s.exec("COMMIT")
	buyer.WantExit(0, "sold")
	s.wantQuantity("2", "4")
}

// The lock is lost before the check. A wrapper delays the check, as a pause of the program would.
func (s *shop) changesNothingAfterLoss() {
	s.exec(`ALTER FUNCTION locksidecar.check RENAME TO original;
		CREATE FUNCTION locksidecar.check(text, bigint) RETURNS boolean LANGUAGE sql
		AS 'SELECT pg_advisory_xact_lock(1); SELECT locksidecar.original($1, $2)';
		SELECT pg_advisory_lock(1)`)
	buyer := s.start("3")
	s.server.Await("SELECT true FROM pg_locks WHERE locktype = 'advisory' AND NOT granted")
	s.sidecar.Must(204, "DELETE", "/locks/stock/3?force=true", "")

	s.exec("SELECT pg_advisory_unlock(1)")
	buyer.WantExit(75, "is not held")
	s.wantQuantity("3", "5")
}
