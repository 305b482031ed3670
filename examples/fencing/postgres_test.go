package fencing

import (
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
)

// startPostgres starts a server on a temporary Unix socket.
func startPostgres(t *testing.T) *sql.DB {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(found) == 0 {
		t.Fatal("PostgreSQL is not installed: run `make test-examples`, or `apt-get install postgresql`")
	}
	binDir := filepath.Dir(found[len(found)-1])

	dir, err := os.MkdirTemp("", "pg") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}

	run := func(program string, args ...string) {
		t.Helper()
		cmd := exec.Command(filepath.Join(binDir, program), append(args, "-D", filepath.Join(dir, "data"))...)
		cmd.Dir = dir
		if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
			cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	if os.Geteuid() == 0 {
		if err := os.Chown(dir, 65534, 65534); err != nil {
			t.Fatal(err)
		}
	}

	run("initdb", "--no-sync", "-A", "trust", "-U", "test")
	run("pg_ctl", "start", "-w", "-l", filepath.Join(dir, "log"), "-o", "-F -c listen_addresses= -c unix_socket_directories="+dir)
	t.Cleanup(func() {
		run("pg_ctl", "stop", "-m", "immediate")
		_ = os.RemoveAll(dir)
	})

	db, err := sql.Open("pgx", fmt.Sprintf("host=%s user=test dbname=postgres", dir))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
