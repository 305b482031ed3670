package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// storeReporting returns a client whose sidecar reports the given states of its store, and
// then repeats the last one.
func storeReporting(states ...string) *Client {
	c := NewEmbeddedClient("sidecar", "token")
	c.sidecar.Calls.DialContext = func(context.Context, string, string) (net.Conn, error) {
		state := states[0]
		if len(states) > 1 {
			states = states[1:]
		}

		client, server := net.Pipe()
		go func() {
			defer server.Close()
			_, _ = server.Read(make([]byte, 4096))
			fmt.Fprintf(server, "HTTP/1.0 %d OK\r\n\r\n{\"store\":%q}", http.StatusOK, state)
		}()
		return client, nil
	}
	return c
}

func TestOnlyALastingFailureOfTheStoreIsReported(t *testing.T) {
	tests := map[string]struct {
		states []string
		want   string
	}{
		"healthy":           {[]string{"ok"}, ""},
		"slow checks":       {[]string{"timeout", "ok", "timeout", "ok"}, ""},
		"down":              {[]string{"timeout"}, "timeout"},
		"down later":        {[]string{"ok", "ok", "unavailable"}, "unavailable"},
		"down, up and down": {[]string{"first", "first", "ok", "second"}, "first"},
	}
	for name, test := range tests {
		verify.InVirtualTime(t, func(t *testing.T) {
			printed := ""
			report := storeReporting(test.states...).NewWaitReport(func(failure error) { printed += failure.Error() })
			stop := report.WatchStore(t.Context())
			time.Sleep(time.Minute)
			stop()
			verify.Equal(t, name, printed, test.want)
		})
	}
}

func TestOnlyALastingFailureOfRequestsIsReported(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		printed := ""
		report := storeReporting().NewWaitReport(func(failure error) { printed += failure.Error() })
		brief, lasting := errors.New("brief"), errors.New("lasting")
		for _, result := range []error{brief, brief, nil, brief, nil, lasting, lasting, lasting, lasting} {
			report.Observe(result)
			time.Sleep(time.Second)
		}
		verify.Equal(t, "report", printed, "lasting")
	})
}

func TestReportCanIgnoreAFailureForAMinute(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		printed := make(chan time.Time, 1)
		report := storeReporting("timeout").NewWaitReportAfter(time.Minute, func(error) { printed <- time.Now() })
		start := time.Now()
		defer report.WatchStore(t.Context())()

		if got := (<-printed).Sub(start); got < time.Minute || got > time.Minute+healthInterval {
			t.Errorf("time until the report = %v, want about 1m", got)
		}
	})
}
