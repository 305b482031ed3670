package kubernetes

import (
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/kubernetes"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// clocks are the errors of a process's node and of its API server.
type clocks struct{ node, server time.Duration }

func (t *test) openWith(c clocks) *record.Store {
	proxy := t.server.NewProxy(t)
	proxy.SkewDate(c.server)
	return t.open(process{proxy: proxy, nodeClock: c.node})
}

func clockCases(t *test) {
	const hour = time.Hour

	t.run("one wrong clock does not end a grant", func(t *test) {
		for key, c := range map[store.Key]struct{ holder, next clocks }{
			"next-node-ahead":       {next: clocks{node: hour}},
			"next-server-ahead":     {next: clocks{server: hour}},
			"holders-node-behind":   {holder: clocks{node: -hour}},
			"holders-server-behind": {holder: clocks{server: -hour}},
		} {
			t.hold(t.openWith(c.holder), store.ClaimSpec{Key: key})
			if t.isGranted(t.openWith(c.next), key) {
				t.Errorf("%s: the lock has two holders", key)
			}
		}
	})

	t.run("one wrong clock does not end another program's lease", func(t *test) {
		t.put("lock-k", "operator-0", longTTL)
		for _, c := range []clocks{{node: hour}, {server: hour}} {
			if t.isGranted(t.openWith(c), "k") {
				t.Errorf("with the clock errors %+v, the lock has two holders", c)
			}
		}
	})

	t.run("a new process needs both clocks to be past the margin", func(t *test) {
		t.hold(t.open(process{}), store.ClaimSpec{Key: "own"})
		t.put("lock-foreign", "operator-0", longTTL)
		start := time.Now()

		for _, key := range []store.Key{"own", "foreign"} {
			early := longTTL - patience
			if t.isGranted(t.openWith(clocks{early, early}), key) {
				t.Errorf("%s: granted %v before the end of the TTL", key, patience-time.Since(start))
			}
			late := longTTL + kubernetes.Margin + 30*time.Second
			if !t.isGranted(t.openWith(clocks{late, late}), key) {
				t.Errorf("%s: refused although both clocks are past the TTL and the margin", key)
			}
		}
	})

	t.run("observation ends a grant whatever the clocks say", func(t *test) {
		const ttl = 2 * time.Second
		start := time.Now()
		t.hold(t.openWith(clocks{hour, hour}), store.ClaimSpec{Key: "k", TTL: ttl})

		next := t.open(process{})
		t.eventually("the grant", func() bool { return t.isGranted(next, "k") })
		if took := time.Since(start); took < ttl {
			t.Errorf("granted after %v, want at least the TTL of %v", took, ttl)
		}
	})
}
