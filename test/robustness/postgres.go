package robustness

import (
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

var postgresFaults = []fault{
	{name: "restart-postgres", impact: history.Outage, inject: restartPostgres},
	{name: "exhaust-connections", impact: history.Outage, inject: exhaustConnections},
	{name: "promote-standby", impact: history.Outage, inject: promoteStandby, final: true},
}

// postgresServers are a primary with a synchronous standby.
type postgresServers struct {
	primary, standby *postgrestest.Server
	pooler           *postgrestest.Pooler // nil if the sidecars connect directly
}

func startPostgres(t *testing.T, s scenario) *deployment {
	servers := startPostgresServers(t)
	return postgresDeployment(t, s, servers, servers.primary.Addr())
}

// startPgBouncer has no direct connection for LISTEN, so waiters poll.
func startPgBouncer(t *testing.T, s scenario) *deployment {
	servers := startPostgresServers(t)
	servers.pooler = postgrestest.StartPooler(t, servers.primary.Addr())
	return postgresDeployment(t, s, servers, servers.pooler.Addr())
}

func startPostgresServers(t *testing.T) postgresServers {
	primary := postgrestest.Start(t, "max_connections=60")
	return postgresServers{primary: primary, standby: primary.StartStandby(postgrestest.Synchronous)}
}

func postgresDeployment(t *testing.T, s scenario, servers postgresServers, addr string) *deployment {
	d := &deployment{postgres: servers}
	d.leftovers = func() []string { return nil } // rows outlast a scenario by design
	d.connect = func(host string) ([]*faultproxy.Link, []string) {
		link := faultproxy.StartLink(t, faultproxy.LinkConfig{
			Listen:    host + ":0",
			Upstreams: []string{addr},
			Protocol:  faultproxy.EachWrite,
			RoundTrip: s.roundTrip,
		})
		return []*faultproxy.Link{link}, []string{"POSTGRES_URL=" + postgrestest.URL(link.Addr())}
	}
	return d
}

// restartPostgres ends with a synchronous commit. Commits that began before the standby had
// caught up wait for its next reply, which can take 10 s unless someone writes.
func restartPostgres(b *testbed, s step) {
	primary := b.postgres.primary
	primary.Kill()
	s.wait()
	primary.Restart()

	primary.Await("SELECT EXISTS (SELECT FROM pg_stat_replication WHERE state = 'streaming')")
	primary.Exec("SET synchronous_commit = on; SELECT pg_logical_emit_message(true, 'robustness', '')")
}

func exhaustConnections(b *testbed, s step) {
	release := b.postgres.primary.ExhaustConnections()
	s.wait()
	release()
}

func promoteStandby(b *testbed, s step) {
	servers := b.postgres
	servers.primary.Kill()
	s.wait()
	servers.standby.Promote()

	if servers.pooler != nil {
		servers.pooler.SetServer(servers.standby.Addr())
		return
	}
	for _, link := range b.links() {
		link.SetUpstream(servers.standby.Addr())
	}
}
