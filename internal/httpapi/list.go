package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
)

// A list needs memory for each of its locks, so further requests wait for their turn.
const (
	maxConcurrentLists = 2 // of this sidecar's locks
	maxConcurrentScans = 4 // of the store
)

// turns limits how many requests do something at once.
type turns chan struct{}

func (t turns) acquire(ctx context.Context) error {
	// A client that has only half-closed its connection still reads the response.
	select {
	case t <- struct{}{}:
		return nil
	default:
	}

	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return locker.ErrCallerGone
	}
}

func (t turns) release() { <-t }

// list serves GET and HEAD /locks.
func (h *handler) list(w http.ResponseWriter, r *http.Request, in *input) error {
	all := in.boolean("all", false)
	cursor := in.cursor()
	prefix := in.text("prefix", store.MaxKeyBytes)
	for _, name := range []string{"cursor", "prefix"} {
		if in.has(name) && !all {
			in.fail("invalid_parameter", name, name+" requires all=true")
		}
	}
	successes := in.boolean("successes", false)
	if successes && !in.has("cursor") {
		in.invalid("successes", "requires cursor")
	}
	if in.err != nil {
		return in.err
	}

	turn := h.lists
	if all {
		h.ResumeStore(r.Context())
		turn = h.scans
	}
	if err := turn.acquire(r.Context()); err != nil {
		return err
	}
	defer turn.release()

	switch {
	case in.has("cursor"):
		return h.listPage(w, r, pageQuery{cursor: cursor, prefix: prefix, successes: successes})
	case all:
		return h.listAll(w, r, prefix)
	default:
		h.listLocal(w)
		return nil
	}
}

func (h *handler) listLocal(w http.ResponseWriter) {
	entries := h.Locks.AcknowledgeAll()
	slices.SortFunc(entries, func(a, b locker.Entry) int { // newest first
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Key, b.Key), cmp.Compare(a.State, b.State))
	})

	list := newListWriter(w)
	for _, entry := range entries {
		list.add(new(wireEntry(entry)))
	}
	list.finish("")
}

// listWriter writes {"locks": [...]} without holding the whole response in memory. It sends
// nothing before the first call of add or finish. conn handles write errors.
type listWriter struct {
	out   *bufio.Writer
	count int
}

func newListWriter(w http.ResponseWriter) *listWriter {
	w.Header().Set("Content-Type", typeJSON)
	out := bufio.NewWriter(w)
	_, _ = out.WriteString(`{"locks":[`)
	return &listWriter{out: out}
}

func (l *listWriter) add(lock any) {
	if l.count > 0 {
		_ = l.out.WriteByte(',')
	}
	l.count++

	data, _ := json.Marshal(lock) // cannot fail for the wire types
	_, _ = l.out.Write(data)
}

// finish ends the response. members is JSON text that follows the list.
func (l *listWriter) finish(members string) {
	_, _ = l.out.WriteString("]" + members + "}\n")
	_ = l.out.Flush()
}
