package compatibility

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
)

// PostgreSQL and kube-apiserver take seconds to start, so all tests share one of each.
// A test has its own database or namespace, and so keeps the default schema and prefix.
var (
	postgresServer = sharedServer[postgrestest.Server]{start: func(t testing.TB) *postgrestest.Server {
		return postgrestest.Start(t, "max_connections=500")
	}}
	kubeServer = sharedServer[kubetest.Server]{start: kubetest.Start}
)

func TestMain(m *testing.M) {
	defer postgresServer.stop()
	defer kubeServer.stop()
	m.Run()
}

// sharedServer is started by the first test that needs it, and runs until all tests
// have ended. Use only those of its methods that cannot fail, or that take a test.
type sharedServer[S any] struct {
	start func(t testing.TB) *S

	once     sync.Once
	server   *S
	cleanups []func()
}

func (s *sharedServer[S]) get(t *testing.T) *S {
	t.Helper()
	s.once.Do(func() { s.server = s.start(deferredCleanup{t, &s.cleanups}) })
	if s.server == nil {
		t.Fatalf("the %T did not start; the first test that needed it reports why", s.server)
	}
	return s.server
}

func (s *sharedServer[S]) stop() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

// deferredCleanup is a test whose directories and processes outlive it.
type deferredCleanup struct {
	testing.TB
	cleanups *[]func()
}

func (d deferredCleanup) Cleanup(f func()) { *d.cleanups = append(*d.cleanups, f) }

func (d deferredCleanup) TempDir() string {
	dir, err := os.MkdirTemp("", "compatibility")
	if err != nil {
		d.Fatal(err)
	}
	d.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// database is an empty PostgreSQL database that postgrestest.Role owns.
type database struct {
	server *postgrestest.Server
	name   string
}

func newDatabase(t *testing.T) database {
	t.Helper()
	db := database{server: postgresServer.get(t), name: "test_" + strings.ToLower(rand.Text()[:10])}
	runSQL(t, db.server.AdminURL(), fmt.Sprintf("CREATE DATABASE %s OWNER %s", db.name, postgrestest.Role))
	return db
}

// url returns the URL with which a user connects to the database.
func (db database) url(user *url.Userinfo) string {
	u := url.URL{Scheme: "postgres", User: user, Host: db.server.Addr(), Path: db.name, RawQuery: "sslmode=disable"}
	return u.String()
}

func (db database) ownerURL() string {
	return db.url(url.UserPassword(postgrestest.Role, postgrestest.Password))
}

func (db database) adminURL() string {
	admin, _ := url.Parse(db.server.AdminURL()) // the URL is valid
	return db.url(admin.User)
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

func runSQL(t *testing.T, url, script string) {
	t.Helper()
	if _, err := connect(t, url).Exec(t.Context(), script); err != nil {
		t.Fatalf("%v, in:\n%s", err, script)
	}
}

// namespace is an empty Kubernetes namespace.
type namespace struct {
	*kubetest.Namespace
	server *kubetest.Server
}

func newNamespace(t *testing.T) namespace {
	t.Helper()
	server := kubeServer.get(t)
	return namespace{server.NewNamespace(t), server}
}

func (n namespace) settings() []string {
	var settings []string
	for _, variable := range n.Env(n.server.URL) {
		settings = append(settings, strings.TrimPrefix(variable, "LOCKSIDECAR_"))
	}
	return settings
}
