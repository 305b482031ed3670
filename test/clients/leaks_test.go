package clients

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// resources are what a driver uses.
type resources struct {
	threads, files int
	ports          int // local ports of connections to the sidecar, also in TIME_WAIT
}

func (t *trial) resources(d *driver, s sidecar) resources {
	used := resources{
		threads: len(procEntries(t.T, d.pid, "task")),
		files:   len(procEntries(t.T, d.pid, "fd")),
	}

	sidecarPort := fmt.Sprintf(":%04X", netip.MustParseAddrPort(strings.TrimPrefix(s.URL, "http://")).Port())
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table) // there may be no IPv6
		for line := range strings.Lines(string(text)) {
			const remoteAddress = 2
			if strings.HasSuffix(strings.Fields(line)[remoteAddress], sidecarPort) {
				used.ports++
			}
		}
	}
	return used
}

func noLeaks(t *trial) {
	// The ephemeral port of a sidecar could match old connections to another server.
	s, d := t.start("LISTEN=" + freeAddress())
	d.start("cycles", "key=k", "count=100").want("ended")
	before := t.resources(d, s)

	for range 10 {
		d.start("cycles", "key=k", "count=1000").want("ended")
	}

	// Runtimes start some threads on demand. A leak would be of thousands.
	const slack = 30
	limit := resources{before.threads + slack, before.files + slack, before.ports + slack}
	var got resources
	freed := verify.Poll(10*time.Second, 100*time.Millisecond, func() bool {
		got = t.resources(d, s)
		return got.threads <= limit.threads && got.files <= limit.files && got.ports <= limit.ports
	})
	if !freed {
		t.Fatalf("after 10,000 locks, the driver uses %+v, want at most %+v", got, limit)
	}
}
