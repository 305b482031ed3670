package kubernetes

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// byConnection serves the nth connection with the nth handler, and all further ones with the last.
func byConnection(handlers ...http.HandlerFunc) http.HandlerFunc {
	var mu sync.Mutex
	assigned := make(map[string]http.HandlerFunc)
	return func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		if assigned[r.RemoteAddr] == nil {
			assigned[r.RemoteAddr] = handlers[min(len(assigned), len(handlers)-1)]
		}
		handler := assigned[r.RemoteAddr]
		mu.Unlock()
		handler(w, r)
	}
}

// withoutEtcd is a server whose requests for Leases hang.
func withoutEtcd(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/readyz" {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	<-r.Context().Done()
}

func loadWithin(b *backend, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := b.Load(ctx, "k")
	return err
}

func TestClientLeavesAServerThatIsNotReady(t *testing.T) {
	for name, broken := range map[string]http.HandlerFunc{"hangs": withoutEtcd, "fails": respond(500, "")} {
		t.Run(name, func(t *testing.T) {
			b := openBackend(t, serve(t, byConnection(broken, broken, respondNoLease)))
			verify.Eventually(t, "a response from another server", func() bool { return loadWithin(b, 100*time.Millisecond) == nil })
		})
	}
}

func TestWatchEndsWhenItsServerIsLeft(t *testing.T) {
	b := openBackend(t, serve(t, byConnection(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("watch") {
			_ = http.NewResponseController(w).Flush()
		}
		withoutEtcd(w, r)
	}, respondNoLease)))

	timeOut := func() { go func() { _ = loadWithin(b, 100*time.Millisecond) }() }
	if err := b.Watch(t.Context(), record.Filter{Key: "k"}, timeOut, nil); err == nil {
		t.Error("Watch = nil, want an error")
	}
}

func TestClientStaysWithAServerThatIsReady(t *testing.T) {
	c := newConnections(nil)
	first := c.current.Load()
	asked := make(chan *connection, replacementTries+1)
	c.replaceIfNotReady(func(_ context.Context, conn *connection) bool {
		asked <- conn
		return true
	})

	c.close()
	verify.Eventually(t, "the end of the check", func() bool { return !c.replacing.Load() })
	if len(asked) != 1 || <-asked != first || c.current.Load() != first {
		t.Error("the client tried another connection, want it to keep the first")
	}
}
