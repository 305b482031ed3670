package fleet

import "testing"

type scenario struct {
	name string
	run  func(*testing.T, storeKind)
	skip map[string]string // by store: why the scenario does not apply
}

// waitingScenarios mostly wait, so they run in parallel. Some check a documented time limit.
var waitingScenarios = []scenario{
	{name: "a slow store keeps and grants locks", run: slowStore},
	{name: "a standby adds no durable writes", run: idleStandby, skip: map[string]string{
		"redis":   "a poll writes, but only to memory unless appendfsync is set",
		"redlock": "as on Redis",
		"etcd":    "a renewal is no write, so the count would show only when the health checks ran",
	}},
	{name: "a sidecar leaves a broken server", run: brokenServer, skip: map[string]string{
		"redis": "it has one server; the robustness suite covers Sentinel and Cluster",
	}},
	{name: "done records that expire together affect no other lock", run: expiringRecords},
	{name: "killed waiters do not delay the next", run: killedWaiters},
	{name: "terminated waiters do not delay the next", run: terminatedWaiters},
	{name: "waiters that join and leave do not delay renewals", run: changingQueue},
	{name: "waiters poll without notifications", run: noNotifications},
}

// busyScenarios need CPU time, so only one runs at a time.
var busyScenarios = []scenario{
	{name: "100 waiting sidecars are all served", run: manySidecars},
	{name: "the cost of a queue is linear", run: queueGrowth},
}

func TestWaiting(t *testing.T) { runOnAllStores(t, waitingScenarios, (*testing.T).Parallel) }

func TestBusy(t *testing.T) { runOnAllStores(t, busyScenarios, func(*testing.T) {}) }

func runOnAllStores(t *testing.T, scenarios []scenario, schedule func(*testing.T)) {
	for _, s := range stores {
		t.Run(s.name, func(t *testing.T) {
			kind := s.prepare(t)
			schedule(t)

			for _, scenario := range scenarios {
				t.Run(scenario.name, func(t *testing.T) {
					if reason, ok := scenario.skip[s.name]; ok {
						t.Skip(reason)
					}
					schedule(t)
					scenario.run(t, kind)
				})
			}
		})
	}
}
