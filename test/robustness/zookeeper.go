package robustness

import (
	"slices"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
	"github.com/locksidecar/locksidecar/internal/testutil/zktest"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

const emptyServerFault = "empty-server"

var zooKeeperFaults = []fault{
	{name: "kill-leader", impact: history.Survivable, inject: killZooKeeperLeader},
	{name: "pause-leader", impact: history.Outage, inject: pauseZooKeeperLeader},
	{name: "partition-leader", impact: history.Outage, inject: partitionZooKeeperLeader},
	{name: "pause-follower", impact: history.Survivable, inject: pauseZooKeeperFollower},
	{name: "partition-follower", impact: history.Survivable, inject: partitionZooKeeperFollower},
	{name: "kill-all-servers", impact: history.Outage, inject: killAllZooKeepers},
	{name: emptyServerFault, impact: history.Survivable, inject: routeToEmptyZooKeeper, require: func(o *options) { o.oneAddress = false }},
	{name: "restore-snapshot", impact: history.Outage, effect: history.LosesData, inject: restoreZooKeeperSnapshot},
}

// zooKeeperTimeouts replace a silent leader after 2 s instead of 10 s, as the TTLs here are a
// third of the default. The limits of a session's timeout stay at their defaults.
var zooKeeperTimeouts = []string{"tickTime=500", "syncLimit=4", "minSessionTimeout=4000", "maxSessionTimeout=40000"}

func startZooKeeper(t *testing.T, s scenario) *deployment {
	servers := zktest.Start(t, 3, zooKeeperTimeouts...)

	var settings []string
	if s.auth {
		settings = []string{"ZOOKEEPER_USERNAME=app", "ZOOKEEPER_PASSWORD=secret"}
	}

	d := &deployment{zooKeeper: servers}
	if slices.ContainsFunc(s.steps(), func(s step) bool { return s.name == emptyServerFault }) {
		d.emptyZooKeeper = zktest.Start(t, 1)[0]
	}
	d.expiryMargin = 5 * time.Second
	d.leftovers = func() []string { return nil } // znodes outlast a scenario by design
	d.connect = func(host string) ([]*faultproxy.Link, []string) {
		links := s.startLinks(t, host, faultproxy.ZooKeeper, zktest.Addrs(servers))
		return links, append(slices.Clone(settings), "ZOOKEEPER_ADDRS="+joinAddrs(links))
	}
	return d
}

// zooKeeperRoles waits until there is a leader.
func (b *testbed) zooKeeperRoles() (leader *zktest.Server, followers []*zktest.Server) {
	leader = zktest.Leader(b.t, b.zooKeeper)
	return leader, slices.DeleteFunc(slices.Clone(b.zooKeeper), func(s *zktest.Server) bool { return s == leader })
}

func (b *testbed) chosenFollower(s step) *zktest.Server {
	_, followers := b.zooKeeperRoles()
	return followers[s.choice%len(followers)]
}

// awaitEnsemble ends each fault, so that the next one meets three servers.
func (b *testbed) awaitEnsemble() {
	for _, server := range b.zooKeeper {
		server.AwaitServing()
	}
}

func killZooKeeperLeader(b *testbed, s step) {
	leader, _ := b.zooKeeperRoles()
	leader.Kill()
	s.wait()
	leader.Restart()
	b.awaitEnsemble()
}

func pauseZooKeeperLeader(b *testbed, s step) {
	leader, followers := b.zooKeeperRoles()
	leader.Stop()
	awaitSuccessor(b, s, followers)
	leader.Cont()
	b.awaitOneLeader()
}

func partitionZooKeeperLeader(b *testbed, s step) {
	leader, followers := b.zooKeeperRoles()
	heal := leader.CutOff()
	awaitSuccessor(b, s, followers)
	heal()
	b.awaitOneLeader()
}

// awaitSuccessor lets a fault last until the other servers have a leader, and for half of its
// duration after that. The former leader then returns to locks that it has not seen.
func awaitSuccessor(b *testbed, s step, followers []*zktest.Server) {
	zktest.Leader(b.t, followers)
	time.Sleep(s.duration / 2)
}

// awaitOneLeader waits until a former leader has noticed that it was replaced. That server need
// not be a follower then, because it can win another election.
func (b *testbed) awaitOneLeader() {
	verify.Eventually(b.t, "all servers but one are followers", func() bool {
		modes := make(map[string]int)
		for _, server := range b.zooKeeper {
			modes[server.Mode()]++
		}
		return modes["leader"] == 1 && modes["follower"] == len(b.zooKeeper)-1
	})
}

func pauseZooKeeperFollower(b *testbed, s step) {
	follower := b.chosenFollower(s)
	follower.Stop()
	s.wait()
	follower.Cont()
	b.awaitEnsemble()
}

func partitionZooKeeperFollower(b *testbed, s step) {
	heal := b.chosenFollower(s).CutOff()
	s.wait()
	heal()
	b.awaitEnsemble()
}

func killAllZooKeepers(b *testbed, s step) {
	for _, server := range b.zooKeeper {
		server.Kill()
	}
	s.wait()
	b.restartEnsemble()
}

func (b *testbed) restartEnsemble() {
	for _, server := range b.zooKeeper {
		server.Restart()
	}
	b.awaitEnsemble()
}

// routeToEmptyZooKeeper puts a standalone server at the address of a member.
func routeToEmptyZooKeeper(b *testbed, s step) {
	index := s.choice % len(b.zooKeeper)
	b.reroute(index, b.emptyZooKeeper.Addr())
	s.wait()
	b.reroute(index, b.zooKeeper[index].Addr())
}

// restoreZooKeeperSnapshot undoes the writes of the fault's duration. Later locks are forgotten,
// and released ones return.
func restoreZooKeeperSnapshot(b *testbed, s step) {
	leader, _ := b.zooKeeperRoles()
	snapshot := leader.SaveSnapshot()
	s.wait()
	for _, server := range b.zooKeeper {
		server.RestoreSnapshot(snapshot)
	}
	b.restartEnsemble()
}
