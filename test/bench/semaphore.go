package main

import (
	"fmt"
	"slices"
	"time"
)

func semaphore(r *runner) []result {
	const (
		permits = 8
		work    = 20 * time.Millisecond
	)
	store, sidecars := r.startRedisAndSidecars(4)
	workers := r.contendingWorkers(sidecars, "semaphore", 64, fmt.Sprint("&limit=", permits))

	var percent []float64
	for range r.rounds(5) {
		mean, peak := permitUse(r.runWorkers(store, workers, work).cycles)
		if peak > permits {
			check(fmt.Errorf("%d workers held a semaphore of %d", peak, permits))
		}
		percent = append(percent, 100*mean/permits)
	}
	return []result{{name: "Semaphore of 8, 64 workers, 20 ms of work: permits in use", unit: "% of the time", value: median(percent)}}
}

// permitUse returns the mean and the highest number of holders between the first and the
// last grant.
func permitUse(cycles []cycle) (mean float64, peak int) {
	slices.SortFunc(cycles, func(a, b cycle) int { return a.granted.Compare(b.granted) })
	end := cycles[len(cycles)-1].granted

	var used time.Duration
	var holders []cycle
	for _, c := range cycles {
		used += min(c.releasing.Sub(c.granted), end.Sub(c.granted))

		holders = slices.DeleteFunc(holders, func(earlier cycle) bool { return !earlier.releasing.After(c.granted) })
		holders = append(holders, c)
		peak = max(peak, len(holders))
	}
	return float64(used) / float64(end.Sub(cycles[0].granted)), peak
}
