package redistest

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestClusterFailoverAfterAnAbandonedAttempt(t *testing.T) {
	cluster := ClusterConfig{Config: Config{Directives: []string{"enable-debug-command yes"}}}.StartCluster(t)
	master := cluster.MasterOf("k")
	replica := cluster.ReplicasOf(master)[0]

	// The master misses the replica's request, as a stalled one would.
	const failoverRequest, nothing = 8, -1 // types of packets on the cluster bus
	master.Do("DEBUG", "DROP-CLUSTER-PACKET-FILTER", failoverRequest)

	abandoned := false
	var watcher sync.WaitGroup
	defer watcher.Wait()
	watcher.Go(func() {
		abandoned = verify.Poll(time.Minute, 10*time.Millisecond, func() bool {
			return strings.Contains(replica.Log(), "Manual failover timed out")
		})
		_, _ = master.Try("DEBUG", "DROP-CLUSTER-PACKET-FILTER", nothing)
	})

	cluster.Failover("k")
	watcher.Wait()
	verify.Equal(t, "the first attempt was abandoned", abandoned, true)
	verify.Equal(t, "master", cluster.MasterOf("k").Addr(), replica.Addr())
}
