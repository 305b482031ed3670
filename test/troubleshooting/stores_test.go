package troubleshooting

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/kubetest"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

// backend is the store of one walk-through. No other test sees its locks.
type backend struct {
	addr     string                     // of the server
	settings func(addr string) []string // of a sidecar that connects to addr

	redis    *redistest.Server    // nil on the other stores
	postgres *postgrestest.Server // nil on the other stores
}

// stores has a function for each store, which starts what its walk-throughs share.
var stores = map[string]func(*testing.T) func(*testing.T) backend{
	"redis":    func(*testing.T) func(*testing.T) backend { return startRedis },
	"postgres": func(*testing.T) func(*testing.T) backend { return startPostgres },
	"leases":   startAPIServer,
}

func startRedis(t *testing.T) backend {
	server := redistest.Start(t)
	return backend{addr: server.Addr(), redis: server, settings: func(addr string) []string {
		return []string{"REDIS_ADDRS=" + addr}
	}}
}

func startPostgres(t *testing.T) backend {
	server := postgrestest.Start(t)
	return backend{addr: server.Addr(), postgres: server, settings: func(addr string) []string {
		return []string{"POSTGRES_URL=" + postgrestest.URL(addr)}
	}}
}

func startAPIServer(t *testing.T) func(*testing.T) backend {
	server := kubetest.Start(t)
	return func(t *testing.T) backend {
		namespace := server.NewNamespace(t)
		return backend{addr: strings.TrimPrefix(server.URL, "https://"), settings: func(addr string) (settings []string) {
			for _, variable := range namespace.Env("https://" + addr) {
				settings = append(settings, strings.TrimPrefix(variable, "LOCKSIDECAR_"))
			}
			return settings
		}}
	}
}
