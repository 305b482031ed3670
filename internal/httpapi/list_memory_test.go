package httpapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestLowMemoryRefusesEveryList(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, h, _ *handler) {
		h.LowMemory = func() bool { return true }

		for _, target := range []string{"/", "/?limit=10000", "/locks", "/locks?all=true", "/schedules", "/schedules?key="} {
			verify.Contains(t, "GET "+target, expect(t, h, "GET "+target, 429, "").Body.String(), "low_memory")
			expect(t, h, "HEAD "+target, 429, "")
		}
		verify.Equal(t, "status of a feed", openStream(t, h, "GET /?limit=0").status, 429)

		// These list nothing, or one job. The clients read the store's state with the first.
		expect(t, h, "GET /?limit=0", 200, "")
		expect(t, h, "GET /", 200, "", "Accept", typeHTML)
		expect(t, h, "GET /schedules?key=report", 200, "")
	})
}

func TestLowMemoryEndsAFeed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, h, _ *handler) {
		var low atomic.Bool
		h.LowMemory = low.Load
		feed := openStream(t, h, "GET /")

		low.Store(true)
		time.Sleep(2 * feedMaxInterval)
		synctest.Wait()
		verify.Equal(t, "events", len(feed.writes), 1)
		verify.Equal(t, "open feeds", h.feeds.open.Load(), 0)
	})
}

// A response that is written at once is in memory as a whole, for each of its readers.
func TestLongListsAreWrittenInParts(t *testing.T) {
	const holders, maxWrite = 100, 4096

	for _, tt := range []struct{ target, accept string }{
		{"/", typeJSON},
		{"/", typeEvents},
		{"/locks", typeJSON},
		{"/holders/k", typeEvents},
	} {
		t.Run(tt.target+" as "+tt.accept, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, h, _ *handler) {
				note := strings.Repeat("n", store.MaxNoteLength)
				for i := range holders {
					expect(t, h, fmt.Sprintf("POST /locks/k?shared=true&owner=%d&note=%s", i, note), 201, "")
				}

				response := &streamRecorder{header: make(map[string][]string)}
				go h.ServeHTTP(response, newRequest("GET "+tt.target, "Accept", tt.accept).WithContext(t.Context()))
				synctest.Wait()

				for _, write := range response.writes {
					if len(write) > maxWrite {
						t.Errorf("got a write of %d bytes, want at most %d", len(write), maxWrite)
					}
				}
				body := strings.Join(response.writes, "")
				if tt.accept == typeEvents {
					_, body, _ = strings.Cut(body, "data: ")
				}
				verify.Equal(t, "the body is JSON", json.Valid([]byte(body)), true)
				verify.AtLeast(t, "notes in the body", strings.Count(body, note), holders)
			})
		})
	}
}

func TestListsAreEncodedLikeOtherJSON(t *testing.T) {
	want := snapshot{
		pauseStatus: &pauseStatus{LeftMS: 1},
		Counts:      map[locker.State]int{locker.StateWaiting: 1, locker.StateHeld: 2, locker.StateLost: 3},
		Held:        section{Matching: 3, Rows: []any{statusRow{Note: "<b>\u2028\xff"}, statusRow{Key: "b"}}},
		Waiting:     section{Rows: []any{}},
		Releasing:   section{Rows: []any{}},
		Lost:        section{Matching: 1, Rows: []any{statusRow{Key: "c"}}},
	}

	var got strings.Builder
	verify.NoError(t, writeLongJSON(&got, want))

	marshaled, err := json.Marshal(want)
	verify.NoError(t, err)
	verify.Equal(t, "the snapshot", got.String(), string(marshaled))
}
