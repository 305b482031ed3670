package recordtest

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// Backend implements [record.Backend] and [record.Appender] in memory. It is the reference for
// backends. Stores exclude each other if they share one.
type Backend struct {
	// SendsNotifications must match the Stores' configuration. Events then carry no record.
	SendsNotifications bool

	wall func() time.Time

	mu      sync.Mutex
	version int64
	rows    map[store.Key]row
	guards  map[grant]int // the number of open transactions
	watches map[*watch]bool
}

type row struct {
	data      []byte
	version   int64
	arrivals  []record.Arrival
	keepUntil time.Time
	grants    []record.Guardable
}

type grant struct {
	key   store.Key
	fence store.Fence
}

type watch struct {
	filter  record.Filter
	changed func(record.Event)
}

// NewBackend returns an empty Backend with the given clock.
func NewBackend(wall func() time.Time) *Backend {
	return &Backend{
		wall:    wall,
		rows:    make(map[store.Key]row),
		guards:  make(map[grant]int),
		watches: make(map[*watch]bool),
	}
}

// Load implements [record.Backend].
func (b *Backend) Load(_ context.Context, key store.Key) (record.Snapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.readLocked(key)
}

func (b *Backend) readLocked(key store.Key) (record.Snapshot, error) {
	got := record.Snapshot{Record: record.Record{Key: key}, Clock: record.Reading{Time: b.wall()}}
	r, exists := b.rows[key]
	if !exists {
		return got, nil
	}

	var err error
	got.Version = r.version
	got.Record, err = record.Decode(r.data, key)
	got.Merge(r.arrivals)
	return got, err
}

// Swap implements [record.Backend].
func (b *Backend) Swap(_ context.Context, w record.Write) (record.Snapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	key := w.Old.Key
	if current, err := b.readLocked(key); err == nil && b.SendsNotifications && current.Version > w.Old.Version {
		return record.Snapshot{}, &record.ConflictError{Current: current}
	}
	if err := b.checkLocked(w.Old, w.Unguarded); err != nil {
		return record.Snapshot{}, err
	}
	got, err := b.writeLocked(key, row{data: record.Encode(w.New), keepUntil: w.KeepUntil, grants: w.Grants})

	if b.SendsNotifications {
		b.notifyLocked(record.Event{Key: key, Version: got.Version}, w.NotifyProcesses, w.NotifyWatchers)
	} else {
		b.notifyLocked(record.Event{Key: key, Version: got.Version, Snapshot: &got}, got.Notify, true)
	}
	return got, err
}

// Append implements [record.Appender].
func (b *Backend) Append(_ context.Context, key store.Key, arrivals []record.Arrival) (record.Snapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	r, exists := b.rows[key]
	if !exists {
		return record.Snapshot{}, record.ErrConflict
	}
	r.arrivals = slices.Concat(r.arrivals, arrivals)
	got, err := b.writeLocked(key, r)

	if err == nil && !b.SendsNotifications {
		b.notifyLocked(record.Event{Key: key, Version: got.Version, Snapshot: &got}, got.Notify, true)
	}
	return got, err
}

// Overwrite replaces a record with any data, as another program would.
func (b *Backend) Overwrite(key store.Key, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, _ = b.writeLocked(key, row{data: data}) // the data need not be readable
}

// checkLocked checks the conditions of a write.
func (b *Backend) checkLocked(old record.Snapshot, unguarded []store.Fence) error {
	if b.rows[old.Key].version != old.Version {
		return record.ErrConflict
	}

	guarded := slices.DeleteFunc(slices.Clone(unguarded), func(f store.Fence) bool { return b.guards[grant{old.Key, f}] == 0 })
	if len(guarded) > 0 {
		return &record.GuardedError{Fences: guarded}
	}
	return nil
}

func (b *Backend) writeLocked(key store.Key, r row) (record.Snapshot, error) {
	b.version++
	r.version = b.version
	b.rows[key] = r
	return b.readLocked(key)
}

func (b *Backend) notifyLocked(e record.Event, processes []string, watchers bool) {
	for w := range b.watches {
		if watchers && w.filter.Key == e.Key || slices.Contains(processes, w.filter.Process) {
			w.changed(e)
		}
	}
}

// Delete implements [record.Backend].
func (b *Backend) Delete(_ context.Context, old record.Snapshot) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	var fences []store.Fence
	for _, g := range b.rows[old.Key].grants {
		fences = append(fences, g.Fence)
	}
	if err := b.checkLocked(old, fences); err != nil {
		return err
	}

	delete(b.rows, old.Key)
	b.version++
	b.notifyLocked(record.Event{Key: old.Key, Version: b.version, Left: true}, nil, !b.SendsNotifications)
	return nil
}

// Guard begins a transaction that guards a grant, unless the grant has ended.
func (b *Backend) Guard(key store.Key, fence store.Fence) (commit func(), ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	current := func(g record.Guardable) bool { return g.Fence == fence && b.wall().Before(g.Until) }
	if !slices.ContainsFunc(b.rows[key].grants, current) {
		return nil, false
	}

	b.guards[grant{key, fence}]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.guards[grant{key, fence}]--
	}, true
}

// List implements [record.Backend].
func (b *Backend) List(_ context.Context, cursor string) ([]record.Snapshot, string, error) {
	page := b.list(store.ScanSize, func(key store.Key, _ row) bool { return string(key) > cursor })
	if len(page) < store.ScanSize {
		return page, "", nil
	}
	return page, string(page[len(page)-1].Key), nil
}

// ListUnused implements [record.Backend].
func (b *Backend) ListUnused(_ context.Context, before time.Time, limit int) ([]record.Snapshot, error) {
	return b.list(limit, func(_ store.Key, r row) bool { return r.keepUntil.Before(before) }), nil
}

func (b *Backend) list(limit int, matches func(store.Key, row) bool) (page []record.Snapshot) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, key := range slices.Sorted(maps.Keys(b.rows)) {
		if len(page) == limit || !matches(key, b.rows[key]) {
			continue
		}
		if got, err := b.readLocked(key); err == nil {
			page = append(page, got)
		}
	}
	return page
}

// Watch implements [record.Backend].
func (b *Backend) Watch(ctx context.Context, filter record.Filter, ready func(), changed func(record.Event)) error {
	w := &watch{filter, changed}
	b.mu.Lock()
	b.watches[w] = true
	b.mu.Unlock()

	ready()
	<-ctx.Done()

	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.watches, w)
	return nil
}

// Ping implements [record.Backend].
func (b *Backend) Ping(context.Context) (record.Reading, error) {
	return record.Reading{Time: b.wall()}, nil
}

// Close implements [record.Backend].
func (b *Backend) Close() {}
