package locker

import (
	"context"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/store"
)

// Kubernetes starts a container's command before its postStart hook. A script that acquires a lock
// and then fails at once would exit before its hook, at every restart, and nothing would release
// that lock. While a hook is expected, requests for such locks therefore wait for it.
//
// They wait before the locker looks at the key. Otherwise a script would be refused because of the
// lock of its previous run, and exit before the hook that releases that lock.
//
// No lock's safety depends on the length of the wait.

// maxHookWait is shared by all requests until the next exit. If no hook comes, as after the
// sidecar's own restart, they are therefore delayed for that long in total.
//
// It elapses only while a request waits. Otherwise the last request of a dead run would use it up
// during the restart's back-off, and the next run could block its key for good. The price is that a
// client with a shorter timeout can time out several times after the sidecar's restart.
const maxHookWait = 5 * time.Second

// maxDelayWithHook bounds the wait for the hook together with the other waits before a request
// reaches the store. With the default store timeout, a response then takes less than the 10 s
// that clients must allow beyond their wait time.
const maxDelayWithHook = 2 * store.MaxRequestTimeout

// hookWait is shared by the requests that wait for the hook.
type hookWait struct {
	left      time.Duration // of maxHookWait
	updatedAt clock.Instant // when left was computed
	ended     chan struct{} // nil until a request waits

	// The requests have no claims yet, but count against the limits of every store partition.
	acquiring int
	waiters   int // those with a wait time
}

// restart allows a new wait. Requests that are waiting keep their timeouts.
func (w *hookWait) restart(now clock.Instant) {
	w.left = maxHookWait
	w.updatedAt = now
}

// update deducts the time for which a request has waited, unless that has been done before.
func (w *hookWait) update(r *Request, now clock.Instant) {
	since := max(w.updatedAt, r.ReceivedAt)
	if w.acquiring > 0 {
		since = w.updatedAt // another request has waited all that time
	}
	w.left = max(0, w.left-now.Sub(since))
	w.updatedAt = now
}

// end wakes the waiting requests.
func (w *hookWait) end() {
	if w.ended != nil {
		close(w.ended)
		w.ended = nil
	}
}

func (w *hookWait) add(r *Request, n int) {
	w.acquiring += n
	if r.Wait > 0 {
		w.waiters += n
	}
}

// awaitHook delays a request while the container's hook is expected, and reports whether it did.
func (l *Locker) awaitHook(ctx context.Context, r *Request) (waited bool, err error) {
	ended, timeout, err := l.table.beginHookWait(r)
	if ended == nil {
		return false, err
	}
	defer l.table.finishHookWait(r)

	select {
	case <-ended:
	case <-time.After(timeout):
	case <-ctx.Done():
		return true, ErrCallerGone
	}
	return true, nil
}

// beginHookWait counts a request as waiting. The channel is nil if the request does not wait.
func (t *table) beginHookWait(r *Request) (ended <-chan struct{}, timeout time.Duration, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	expected := t.container.state == ContainerExpected && t.refusal == nil
	if !expected || !r.outlivesClient() || t.fromExitedContainerLocked(r) {
		return nil, 0, nil
	}

	w := &t.container.hook
	now := t.cfg.Now()
	w.update(r, now)
	timeout = min(w.left, r.ReceivedAt.Add(maxHookWait).Sub(now))
	if timeout <= 0 {
		return nil, 0, nil
	}

	if err := t.checkLimitsLocked(r); err != nil {
		if r.Owner != "" && find(t.keys[r.Key].holders, Handle{Owner: r.Owner}.matches) != nil {
			return nil, 0, nil // a refusal would make the owner believe that it has no lock
		}
		return nil, 0, err
	}

	if w.ended == nil {
		w.ended = make(chan struct{})
	}
	w.add(r, 1)
	return w.ended, timeout, nil
}

func (t *table) finishHookWait(r *Request) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.container.hook.update(r, t.cfg.Now())
	t.container.hook.add(r, -1)
}
