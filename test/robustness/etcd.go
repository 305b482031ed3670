package robustness

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/locksidecar/locksidecar/internal/testutil/etcdtest"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

const (
	etcdPassword = "secret"

	// noFsync keeps a slow disk from causing elections. SIGKILL still loses nothing.
	noFsync = "--unsafe-no-fsync"
)

var etcdFaults = []fault{
	{name: "move-leader", impact: history.Harmless, election: true, inject: moveLeader},
	{name: "kill-member", impact: history.Survivable, inject: killMember},
	{name: "pause-member", impact: history.Survivable, inject: pauseMember},
	{name: "partition-member", impact: history.Survivable, inject: partitionMember},
	{name: "kill-all-members", impact: history.Outage, inject: killAllMembers},
	{name: "empty-member", impact: history.Survivable, inject: emptyMember, require: func(o *options) { o.oneAddress = false }},
	{name: "invalidate-tokens", impact: history.Harmless, inject: invalidateTokens, require: func(o *options) { o.auth = true }},
}

func startEtcd(t *testing.T, s scenario) *deployment {
	signingKey := filepath.Join(t.TempDir(), "jwt-key")
	replaceFile(t, signingKey, strings.Repeat("k", 64))
	flags := []string{noFsync, "--bcrypt-cost=4", "--auth-token=jwt,sign-method=HS256,ttl=6s,priv-key=" + signingKey}
	if s.fewStreams {
		flags = append(flags, "--max-concurrent-streams=128")
	}
	members := etcdtest.Start(t, 3, flags...)

	var settings []string
	if s.auth {
		administer(t, members, enableAuth)
		settings = []string{"ETCD_USERNAME=app", "ETCD_PASSWORD=" + etcdPassword}
	}

	d := &deployment{etcd: members}
	d.leftovers = func() []string { return etcdLeftovers(t, members) }
	d.connect = func(host string) ([]*faultproxy.Link, []string) {
		links := s.startLinks(t, host, faultproxy.GRPC, etcdtest.Addrs(members))
		return links, append(slices.Clone(settings), "ETCD_ADDRS="+joinAddrs(links))
	}
	return d
}

// administer runs an action as root at the leader until it succeeds.
func administer(t *testing.T, members []*etcdtest.Member, action func(context.Context, *clientv3.Client) error) {
	attempt := func() error {
		leader := etcdtest.Leader(t, members)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()

		client, err := clientv3.New(clientv3.Config{
			Context:   ctx,
			Endpoints: []string{leader.Addr()},
			Username:  "root",
			Password:  etcdPassword,
			Logger:    zap.NewNop(),
		})
		if err != nil {
			return err
		}
		defer client.Close()
		return action(ctx, client)
	}

	var err error
	poll(func() bool {
		err = attempt()
		return err == nil
	})
	if err != nil {
		t.Fatalf("administering etcd: %v", err)
	}
}

func enableAuth(ctx context.Context, c *clientv3.Client) error {
	for _, name := range []string{"root", "app"} {
		// These fail on a retry. The grant fails if either is missing.
		_, _ = c.UserAdd(ctx, name, etcdPassword)
		_, _ = c.RoleAdd(ctx, name)
		if _, err := c.UserGrantRole(ctx, name, name); err != nil {
			return err
		}
	}

	readWrite := clientv3.PermissionType(clientv3.PermReadWrite)
	if _, err := c.RoleGrantPermission(ctx, "app", keyPrefix, clientv3.GetPrefixRangeEnd(keyPrefix), readWrite); err != nil {
		return err
	}
	_, err := c.AuthEnable(ctx)
	return err
}

// etcdLeftovers allows the base of the fencing tokens.
func etcdLeftovers(t *testing.T, members []*etcdtest.Member) (leftovers []string) {
	administer(t, members, func(ctx context.Context, c *clientv3.Client) error {
		response, err := c.Get(ctx, keyPrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			if key := string(kv.Key); key != keyPrefix+"#fence" {
				leftovers = append(leftovers, key)
			}
		}
		return nil
	})
	return leftovers
}

// chosenMember returns the leader two times out of three.
func (b *testbed) chosenMember(s step) *etcdtest.Member {
	if s.choice%2 == 0 {
		return etcdtest.Leader(b.t, b.etcd)
	}
	return b.etcd[s.choice%len(b.etcd)]
}

func moveLeader(b *testbed, _ step) {
	administer(b.t, b.etcd, func(ctx context.Context, c *clientv3.Client) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		follower := list.Members[0]
		if follower.ID == list.Header.MemberId {
			follower = list.Members[1]
		}
		_, err = c.MoveLeader(ctx, follower.ID)
		return err
	})
}

func killMember(b *testbed, s step) {
	member := b.chosenMember(s)
	member.Kill()
	s.wait()
	member.Restart()
}

func pauseMember(b *testbed, s step) {
	member := b.chosenMember(s)
	member.Stop()
	s.wait()
	member.Cont()
}

func partitionMember(b *testbed, s step) {
	heal := b.chosenMember(s).CutOff()
	s.wait()
	heal()
}

func killAllMembers(b *testbed, s step) {
	for _, member := range b.etcd {
		member.Kill()
	}
	s.wait()
	for _, member := range b.etcd {
		member.Restart()
	}
	etcdtest.Leader(b.t, b.etcd)
}

// emptyMember puts a new one-member cluster at the address of a member.
func emptyMember(b *testbed, s step) {
	index := s.choice % len(b.etcd)
	empty := etcdtest.Start(b.t, 1, noFsync)[0]
	b.reroute(index, empty.Addr())
	s.wait()
	b.reroute(index, b.etcd[index].Addr())
	empty.Kill()
}

// invalidateTokens raises the auth revision, which makes etcd reject every JWT.
func invalidateTokens(b *testbed, _ step) {
	administer(b.t, b.etcd, func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.UserChangePassword(ctx, "root", etcdPassword)
		return err
	})
}
