package lockertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Counts is a locker.Observer that counts events by name. The zero value is ready
// to use, and is safe for concurrent use.
type Counts struct {
	mu     sync.Mutex
	counts map[string]int
}

// Add increments a counter.
func (c *Counts) Add(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.counts == nil {
		c.counts = make(map[string]int)
	}
	c.counts[name]++
}

// Get returns the value of a counter.
func (c *Counts) Get(name string) int {
	c.mu.Lock()
	defer c.mu.Unlock()

	return c.counts[name]
}

// String lists the counters in order, for example "acquired=2 lost:gone=1".
func (c *Counts) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()

	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(c.counts)) {
		pairs = append(pairs, fmt.Sprintf("%s=%d", name, c.counts[name]))
	}
	return strings.Join(pairs, " ")
}

// WantAtLeast logs the counters, and reports each that is below its minimum. A test of
// generated faults calls it to show that its workload happened.
func (c *Counts) WantAtLeast(t testing.TB, minimums map[string]int) {
	t.Helper()
	t.Log(c)
	for _, name := range slices.Sorted(maps.Keys(minimums)) {
		verify.AtLeast(t, "count of "+name, c.Get(name), minimums[name])
	}
}

func (c *Counts) Acquired(bool, error, time.Duration) { c.Add("acquired") }
func (c *Counts) Released(r locker.ReleaseResult)     { c.Add("released:" + string(r)) }
func (c *Counts) Lost(cause locker.Cause)             { c.Add("lost:" + string(cause)) }
func (c *Counts) Held(time.Duration)                  { c.Add("held") }
func (c *Counts) Renewed(time.Duration)               { c.Add("renewed") }
func (c *Counts) Orphan()                             { c.Add("orphan") }
func (c *Counts) WokenUp()                            { c.Add("woken") }
func (c *Counts) Polled()                             { c.Add("polled") }
func (c *Counts) HandedOver(time.Duration)            { c.Add("handed_over") }

// Called counts nothing. Use storetest.Link to count store requests.
func (c *Counts) Called(string, time.Duration, error) {}
