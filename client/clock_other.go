//go:build !linux

package client

import "time"

// origin lies in the past, so that the zero Deadline has passed.
var origin = time.Now().Add(-time.Hour)

// now reads Go's monotonic clock, which may not advance while the machine is suspended.
func now() time.Duration { return time.Since(origin) }
