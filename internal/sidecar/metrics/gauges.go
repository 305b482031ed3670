package metrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// registerGauges registers the metrics that are read from cfg at each scrape.
func registerGauges(factory promauto.Factory, cfg Config) {
	factory.NewGauge(prometheus.GaugeOpts{
		Name:        "locksidecar_build_info",
		Help:        "Version information in the labels. Always 1.",
		ConstLabels: prometheus.Labels{"version": cfg.Version, "commit": cfg.Commit, "goversion": cfg.GoVersion},
	}).Set(1)

	factory.NewGauge(prometheus.GaugeOpts{
		Name:        "locksidecar_config_info",
		Help:        "The store's mode and scope in the labels. Always 1. Sidecars with different scopes do not share locks.",
		ConstLabels: prometheus.Labels{"mode": cfg.Mode, "scope": cfg.Scope},
	}).Set(1)

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_locks_held",
		Help: "Number of locks that this sidecar holds.",
	}, func() float64 { return float64(cfg.Stats().Held) })

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_locks_at_risk",
		Help: "Number of held locks whose renewal is overdue. They expire unless a renewal succeeds.",
	}, func() float64 { return float64(cfg.Stats().AtRisk) })

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_oldest_lock_age_seconds",
		Help: "Age of the oldest held lock. It keeps growing if a worker crashed without releasing its lock.",
	}, func() float64 { return cfg.Stats().OldestHeldFor.Seconds() })

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_waiters",
		Help: "Number of requests that are waiting for a lock in this sidecar.",
	}, func() float64 { return float64(cfg.Stats().Waiting) })

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_longest_wait_seconds",
		Help: "How long the oldest waiting request has waited. Omits the standbys of a job, which wait with an ID, and the keys in LOCKSIDECAR_METRIC_KEYS, " +
			"so list the keys of leader elections there: their standbys wait without end.",
	}, func() float64 { return cfg.LongestWait().Seconds() })

	for _, key := range cfg.MetricKeys {
		factory.NewGaugeFunc(prometheus.GaugeOpts{
			Name:        "locksidecar_lock_held",
			Help:        "1 if this sidecar holds the lock, otherwise 0. Only for the keys in LOCKSIDECAR_METRIC_KEYS.",
			ConstLabels: prometheus.Labels{"key": string(key)},
		}, func() float64 { return oneIf(cfg.HeldKey(key)) })
	}

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_store_up",
		Help: "1 if the store was reachable and writable at the latest health check, otherwise 0. " +
			"It stays 1 while the restart guard pauses new locks.",
	}, func() float64 { return oneIf(cfg.StoreUp()) })

	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "locksidecar_store_pause_left_seconds",
		Help: "Remaining time for which the restart guard pauses all new locks, or 0.",
	}, func() float64 { return cfg.PauseLeft().Seconds() })

	for node := range cfg.NodesUp() {
		factory.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "locksidecar_store_node_up",
			Help: "1 if the Redis server is reachable and writable, otherwise 0. Only with LOCKSIDECAR_REDIS_MODE=redlock. " +
				"If one of three servers is down, the next failure stops all locks.",
			ConstLabels: prometheus.Labels{"node": node},
		}, func() float64 { return oneIf(cfg.NodesUp()[node]) })
	}

	for check := range cfg.Warnings() {
		factory.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "locksidecar_warnings",
			Help: "1 if the check found a problem with the store's configuration or clock, otherwise 0. /readyz has the details. " +
				"The checks: eviction, persistence, replicas, min_replicas, version, role, permissions, same_server, restart_guard, clock_step, " +
				"notifications (they do not arrive, so waiters poll).",
			ConstLabels: prometheus.Labels{"check": check},
		}, func() float64 { return oneIf(cfg.Warnings()[check]) })
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
