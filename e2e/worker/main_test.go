package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Every response has almost no validity left, so the worker stops before its first poll.
func TestWorkerReleasesALockThatOnlyItHasGivenUp(t *testing.T) {
	for statusOfGET, wantReleases := range map[int]int64{http.StatusOK: 1, http.StatusGone: 0} {
		var releases atomic.Int64
		sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch {
			case r.Method == http.MethodDelete:
				releases.Add(1)
				w.WriteHeader(http.StatusNoContent)
			case r.Method == http.MethodGet && statusOfGET != http.StatusOK:
				w.WriteHeader(statusOfGET)
			default:
				fmt.Fprint(w, `{"key":"job","state":"held","fencing_token":7,"ttl_ms":5000,"valid_for_ms":1}`)
			}
		}))
		defer sidecar.Close()

		client, err := cli.NewClient(sidecar.URL, "")
		verify.NoError(t, err)
		out, err := os.Create(filepath.Join(t.TempDir(), "journal"))
		verify.NoError(t, err)
		defer out.Close()

		w := worker{sidecar: client, key: "job", out: out, term: t.Context()}
		w.round()
		verify.Equal(t, fmt.Sprint("releases if the GET returns ", statusOfGET), releases.Load(), wantReleases)
	}
}
