package record_test

import (
	"context"
	"sync"
	"testing/synctest"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/lockertest"
	"github.com/locksidecar/locksidecar/internal/testutil/recordtest"
)

// sidecar is a process with a Locker, which polls and renews as in production.
type sidecar struct {
	*locker.Locker
	w       *world
	link    *link
	ctx     context.Context
	stop    context.CancelFunc
	running *sync.WaitGroup
}

func (w *world) newFleet(size int, options ...option) (fleet []*sidecar) {
	for range size {
		p := w.newProcess(options...)
		config := lockertest.Config(bootTime)
		config.StoreTimeout = store.MaxRequestTimeout
		config.TimeoutFromTTL = true

		s := &sidecar{Locker: locker.New(config, p), w: w, link: p.link, running: new(sync.WaitGroup)}
		s.ctx, s.stop = context.WithCancel(w.Context())
		s.running.Go(func() { s.Run(s.ctx) })
		w.Cleanup(func() {
			s.running.Wait()
			time.Sleep(time.Minute) // for the calls that nobody waits for
		})
		fleet = append(fleet, s)
	}
	return fleet
}

// kill ends a sidecar without a further request.
func (s *sidecar) kill() {
	s.link.setInterceptor(func(context.Context, string, func() error) error {
		return &store.Error{Reason: store.ReasonUnavailable, Certain: true}
	})
	s.stop()
	s.running.Wait()
}

// delayBy makes each call take the given time. It takes effect halfway.
func delayBy(latency time.Duration) interceptor {
	return func(ctx context.Context, _ string, send func() error) error {
		timeout := &store.Error{Reason: store.ReasonTimeout}
		if !retry.Sleep(ctx, latency/2) {
			return timeout
		}
		err := send()
		if !retry.Sleep(ctx, latency/2) {
			return timeout
		}
		return err
	}
}

type grant struct {
	*sidecar
	status locker.Status
}

func (s *sidecar) mustLock(ttl time.Duration) *grant {
	s.w.Helper()
	status, err := recordtest.Lock(s.ctx, s.Locker, key, ttl, 0)
	if err != nil {
		s.w.Fatalf("Acquire = %v, want nil", err)
	}
	return &grant{s, status}
}

func (g *grant) unlock() {
	g.w.Helper()
	if err := recordtest.Unlock(g.Locker, g.status); err != nil {
		g.w.Fatalf("Release = %v, want nil", err)
	}
}

func (g *grant) isHeld() bool {
	_, err := g.Acknowledge(key, locker.Handle{Fence: g.status.Fence})
	return err == nil
}

// wait is a request that waits for key.
type wait struct {
	ended chan struct{}
	grant *grant // nil after a failure
}

func (s *sidecar) wait() *wait {
	result := &wait{ended: make(chan struct{})}
	s.running.Go(func() {
		defer close(result.ended)
		if status, err := recordtest.Lock(s.ctx, s.Locker, key, ttl, day); err == nil {
			result.grant = &grant{s, status}
		}
	})
	synctest.Wait()
	return result
}

// await returns the grant, or nil if there is none in time.
func (w *wait) await(timeout time.Duration) *grant {
	select {
	case <-w.ended:
		return w.grant
	case <-time.After(timeout):
		return nil
	}
}

func (w *wait) hasEnded() bool {
	select {
	case <-w.ended:
		return true
	default:
		return false
	}
}

func (w *wait) isGranted() bool { return w.hasEnded() && w.grant != nil }
