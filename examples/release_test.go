package examples

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// stallAtRelease returns a proxy for the sidecar. It stops Redis at the first DELETE, until the
// sidecar has given up. meanwhile runs before the client gets that 503.
func stallAtRelease(t *testing.T, sidecar *sidecartest.Process, redis *redistest.Server, meanwhile func(path string)) *sidecartest.Process {
	target, err := url.Parse(sidecar.URL)
	verify.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)

	var stalled atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodDelete || stalled.Swap(true) {
			proxy.ServeHTTP(w, r)
			return
		}

		response := httptest.NewRecorder()
		redis.Stop()
		proxy.ServeHTTP(response, r)
		redis.Cont()
		if response.Code != http.StatusServiceUnavailable {
			t.Errorf("status of the DELETE during the stall = %d, want 503", response.Code)
		}

		meanwhile(r.URL.Path)
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		_, _ = response.Body.WriteTo(w)
	}))
	t.Cleanup(func() {
		server.Close()
		verify.Equal(t, "Redis has stalled", stalled.Load(), true)
	})
	return &sidecartest.Process{URL: server.URL}
}

// A Job would repeat the work if the script failed. The repeated DELETE must not release the
// lock of a second copy that has waited on the same sidecar.
func TestWrappersOutlastAStallAtTheRelease(t *testing.T) {
	for name, w := range allWrappers(t) {
		if name == "curl.md/BusyBox wget" {
			findAll(t, curlGuide, "does not repeat its DELETE")
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redis := redistest.Start(t)
			sidecar := startOnRedis(t, redis)

			nextLock := make(chan string, 1)
			proxy := stallAtRelease(t, sidecar, redis, func(path string) {
				sidecar.Call("POST", path+"?wait=30s")
				nextLock <- path
			})

			w.start(t, proxy, []string{"sh"}, "echo worked").WantExit(0, "worked")
			sidecar.Must(200, "GET", <-nextLock, "")
		})
	}
}

// Without its done record, the message can be processed again.
func TestRepeatedReleaseStillReportsALoss(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	sidecar := startOnRedis(t, redis)
	proxy := stallAtRelease(t, sidecar, redis, func(string) {})

	const httpError = 22
	flush := "redis-cli -u redis://" + redis.Addr() + " FLUSHALL"
	manualWrappers(t)["recipes.md/Run once with curl"].start(t, proxy, []string{"sh"}, flush).WantExit(httpError, "410")
}

func TestWorkersOutlastAStallAtTheRelease(t *testing.T) {
	for interpreter, script := range heartbeatWorkers {
		t.Run(interpreter, func(t *testing.T) {
			t.Parallel()
			redis := redistest.Start(t)
			proxy := stallAtRelease(t, startOnRedis(t, redis), redis, func(string) {})
			start(t, proxy, interpreter, script, "job", "1").WantExit(0, "done")
		})
	}

	t.Run("curl.yaml", func(t *testing.T) {
		t.Parallel()
		redis := redistest.Start(t)
		proxy := stallAtRelease(t, startOnRedis(t, redis), redis, func(string) {})

		const exitInSecondTurn = `[ $step != 1 ] || [ ! -e turn ] || exit 3; touch turn`
		manifestScripts(t)["kubernetes/curl.yaml"].withWork(t, exitInSecondTurn).start(t, proxy, []string{"sh"}).WantExit(3)
	})
}

// docs/guarantees.md states this exception.
func TestLossBeforeAFailedReleaseIsNotReported(t *testing.T) {
	t.Parallel()
	redis := redistest.Start(t)
	proxy := stallAtRelease(t, startOnRedis(t, redis), redis, func(string) {})
	flush := "redis-cli -u redis://" + redis.Addr() + " FLUSHALL"
	manualWrappers(t)["curl.md/Lock with curl"].start(t, proxy, []string{"sh"}, flush).WantExit(0)
}
