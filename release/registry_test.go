package main

import (
	"crypto/rand"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
)

const registryUser = "owner"

// localRegistry is an OCI registry on loopback. Like a public package on GitHub, it
// uses TLS, and needs a password to log in and to push.
type localRegistry struct {
	host     string
	password string
	caFile   string

	public  atomic.Bool            // allows anonymous pulls
	broken  atomic.Pointer[string] // writes fail if their path contains it
	changes atomic.Int64
}

func startRegistry(t *testing.T) *localRegistry {
	r := &localRegistry{password: rand.Text(), caFile: filepath.Join(t.TempDir(), "ca.pem")}
	server := httptest.NewTLSServer(r.guard(registry.New(registry.Logger(log.New(io.Discard, "", 0)))))
	t.Cleanup(server.Close)
	r.host = server.Listener.Addr().String()

	if err := os.WriteFile(r.caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return r
}

func (r *localRegistry) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		user, password, _ := request.BasicAuth()
		loggedIn := user == registryUser && password == r.password
		writes := request.Method != http.MethodGet && request.Method != http.MethodHead
		broken := r.broken.Load()

		switch {
		case !loggedIn && (writes || !r.public.Load()):
			w.Header().Set("WWW-Authenticate", `Basic realm="rehearsal"`)
			http.Error(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "wrong password"}]}`, http.StatusUnauthorized)
		case writes && broken != nil && strings.Contains(request.URL.Path, *broken):
			http.Error(w, `{"errors": [{"code": "DENIED", "message": "the registry is broken"}]}`, http.StatusForbidden)
		case writes:
			r.changes.Add(1)
			next.ServeHTTP(w, request)
		default:
			next.ServeHTTP(w, request)
		}
	})
}

// breakWrites makes the writes to a path fail until the test ends.
func (r *localRegistry) breakWrites(t *testing.T, path string) {
	r.broken.Store(&path)
	t.Cleanup(func() { r.broken.Store(nil) })
}
