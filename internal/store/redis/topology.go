package redis

import (
	"context"
	"time"
)

const (
	// pollInterval is the time between polls of Sentinels or cluster nodes. A Sentinel's
	// notification can be lost, and a cluster does not announce a failover.
	pollInterval = 3 * time.Second

	// minPollInterval is the time between polls while requests fail.
	minPollInterval = 200 * time.Millisecond
)

// topology finds the servers that store locks. Its lookups block only until the first
// attempt to discover the servers has ended, which a cluster repeats after it was idle.
type topology interface {
	// masterFor returns the server that stores a Redis key.
	masterFor(ctx context.Context, key string) (*server, error)

	// masters returns all servers that store locks: at least one, or an error.
	masters(ctx context.Context) ([]*server, error)

	// confirm precedes a script. It may block to check that no other server has replaced master, as
	// far as the restart guard needs that.
	confirm(ctx context.Context, master *server, req request) error

	// run follows changes until ctx is done, and then closes all servers.
	run(ctx context.Context)
}

// singleTopology is one server at a fixed address.
type singleTopology struct {
	server  *server
	address *addressCheck
}

func newSingleTopology(env environment) singleTopology {
	srv := newServer(env, Single, env.config.Addrs[0])
	return singleTopology{server: srv, address: newAddressCheck(srv.connector)}
}

func (t singleTopology) masterFor(context.Context, string) (*server, error) {
	return t.server, nil
}

func (t singleTopology) masters(context.Context) ([]*server, error) {
	return []*server{t.server}, nil
}

func (t singleTopology) confirm(ctx context.Context, _ *server, req request) error {
	if req.isForClaim() {
		t.address.await(ctx, req.ttl)
	}
	return nil
}

func (t singleTopology) run(ctx context.Context) {
	<-ctx.Done()
	t.server.close()
}
