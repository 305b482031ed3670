// Package cgroup reads the container's limits and applies the memory limit to the Go runtime.
package cgroup

import (
	"context"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// MemoryLimit returns the container's memory limit in bytes. It fails if there is none.
func MemoryLimit() (uint64, error) { return memlimit.FromCgroup() }

// LimitGoMemory keeps Go's soft memory limit at a ratio of the limit that read returns,
// until ctx is done. It does not block, and does nothing if GOMEMLIMIT is set.
func LimitGoMemory(ctx context.Context, read func() (uint64, error), ratio float64, refresh time.Duration) error {
	_, err := memlimit.Set(memlimit.WithProvider(read), memlimit.WithRatio(ratio), memlimit.WithRefreshInterval(ctx, refresh))
	return err
}
