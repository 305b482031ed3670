package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/locksidecar/locksidecar/internal/store"
)

var pendingTick = prometheus.NewDesc(
	"locksidecar_schedule_pending_tick_timestamp_seconds",
	"Time of the first tick of a schedule that has neither succeeded nor is running. It lies in the future for a healthy job. "+
		"A series ends 3 minutes after this sidecar's clients have stopped the schedule. At most 2,000 series.",
	[]string{"key", "scope"}, nil,
)

// scheduleCollector exports a series for each schedule that exists at the time of a scrape.
type scheduleCollector struct {
	pending func() map[store.Key]time.Time
	scope   string // tells apart the jobs that have the same key in different stores
}

func (scheduleCollector) Describe(descriptions chan<- *prometheus.Desc) { descriptions <- pendingTick }

func (c scheduleCollector) Collect(metrics chan<- prometheus.Metric) {
	for key, tick := range c.pending() {
		// A valid key is valid UTF-8, so this cannot panic.
		metrics <- prometheus.MustNewConstMetric(pendingTick, prometheus.GaugeValue, float64(tick.Unix()), string(key), c.scope)
	}
}
