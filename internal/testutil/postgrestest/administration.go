package postgrestest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Client runs a client program such as pg_dump, and returns its standard output. The test fails
// if the program does.
func (s *Server) Client(input, program string, args ...string) string {
	s.t.Helper()
	var stderr strings.Builder
	cmd := s.command(Program(program), args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", program, err, &stderr)
	}
	return string(out)
}

// StartClient starts a client program in the server's directory. It runs until stop is called
// or the test ends.
func (s *Server) StartClient(program string, args ...string) (stop func()) {
	s.t.Helper()
	cmd := s.command(Program(program), args...)
	cmd.SysProcAttr.Setpgid = true // pg_basebackup forks
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}

	stop = func() {
		if cmd.ProcessState == nil {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have exited
			_ = cmd.Wait()
		}
	}
	s.t.Cleanup(stop)
	return stop
}

// ClientURL returns a URL that libpq accepts. Every role's password must be [Password].
func (s *Server) ClientURL(role, database string) string {
	return fmt.Sprintf("postgres://%s:%s@%s/%s?sslmode=disable", role, Password, s.Addr(), database)
}

// Shutdown stops the server as an administrator does, with a checkpoint.
func (s *Server) Shutdown() {
	s.Signal(syscall.SIGINT)
	s.Wait()
}

// Upgrade moves the data to a new cluster with pg_upgrade, and starts that on the same port.
// Both have the installed version, but the steps are those of a major upgrade.
func (s *Server) Upgrade() {
	s.t.Helper()
	s.Shutdown()
	old := filepath.Join(s.dir, "old")
	if err := os.Rename(s.dataDir(), old); err != nil {
		s.t.Fatal(err)
	}
	s.writeFile("old/pg_hba.conf", []byte("local all all trust\n"))

	s.initialize()
	programs := filepath.Dir(Program("postgres"))
	s.run(Program("pg_upgrade"), "--old-bindir", programs, "--new-bindir", programs, "--old-datadir", old, "--new-datadir", s.dataDir(),
		"--old-port", strconv.Itoa(s.port), "--new-port", strconv.Itoa(s.port), "--username", admin, "--link", "--no-sync")
	s.writeFile("data/pg_hba.conf", []byte(hostBasedAuthentication))
	s.Restart()
}

// BackUp takes a base backup. The returned function recovers it to a restore point, and replaces
// the server's data with the result.
func (s *Server) BackUp() (recoverTo func(restorePoint string)) {
	s.t.Helper()
	backup := filepath.Join(s.dir, "backup")
	s.run(Program("pg_basebackup"), "--dbname", s.ClientURL(admin, Database), "--pgdata", backup, "--checkpoint", "fast", "--no-sync")

	return func(restorePoint string) {
		s.t.Helper()
		s.Shutdown()
		s.writeFile("backup/recovery.signal", nil)
		s.run("mv", s.dataDir(), "abandoned")
		s.run("mv", backup, s.dataDir())

		s.settings = slices.Concat(s.settings, []string{
			"restore_command=cp ../abandoned/pg_wal/%f %p", "recovery_target_name=" + restorePoint, "recovery_target_action=promote",
		})
		s.Restart()
		s.Await("SELECT NOT pg_is_in_recovery()")
	}
}
