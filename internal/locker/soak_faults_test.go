package locker_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/locker"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/memory"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

// node is a store server that can go down and lose its data.
type node struct {
	soak   *soak
	server *memory.Server
	wall   func() time.Time

	mu         sync.Mutex
	down       bool
	guardUntil time.Time // it grants no lock before this
}

// failAndRecover takes the node down, wipes it half of the time, and returns some
// time after it grants locks again.
func (n *node) failAndRecover(source random) {
	n.mu.Lock()
	n.down = true
	n.mu.Unlock()
	time.Sleep(source.upTo(5 * time.Second))

	n.mu.Lock()
	if source.oneIn(2) {
		n.server.Wipe()
		n.soak.counts.Add("node_wiped")
		n.guardUntil = time.Now().Add(restartGuard)
		n.soak.wipedAt.Store(int64(n.soak.now()))
	}
	n.down = false
	n.mu.Unlock()
	time.Sleep(time.Until(n.guardUntil) + source.upTo(20*time.Second))
}

// serve executes a request, or returns why the node refuses it.
func (n *node) serve(kind string, execute func()) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.down {
		return storetest.ErrDown
	}
	if kind == "acquire" && time.Now().Before(n.guardUntil) {
		return &store.Error{Reason: store.ReasonRecovering, Certain: true}
	}

	execute()
	return nil
}

// connect returns an unreliable link to the node. It drops all messages once the
// process is killed.
func (n *node) connect(holder string, proc *process) store.Store {
	link := storetest.NewLink(n.server.Store(holder))
	network := storetest.Unreliable(0.03, 500*time.Millisecond, n.soak.counts.Add)

	for _, kind := range []string{"acquire", "renew", "release", "inspect"} {
		link.Inject(func(ctx context.Context, execute func()) error {
			proc.killPoint()
			if proc.killed() {
				return dropRequest(ctx, execute)
			}

			var refusal error
			serve := func() {
				refusal = n.serve(kind, execute)
				if failure, ok := errors.AsType[*store.Error](refusal); ok {
					n.soak.counts.Add("node_" + string(failure.Reason))
				}
			}
			if !n.soak.active() {
				serve()
			} else if err := network(ctx, serve); err != nil {
				return err
			}

			proc.killPoint()
			if proc.killed() {
				return dropRequest(ctx, execute)
			}
			return refusal
		}, kind)
	}
	return link
}

// process is a sidecar that is killed at a random store request or journal write.
type process struct {
	*sidecar
	ctx          context.Context // done when the process is killed
	killPoint    func()          // may kill the process
	finalJournal *memoryJournal  // set when it is killed
}

func (p *process) killed() bool { return p.ctx.Err() != nil }

// pod runs one process after another, each on the journal of the previous one.
type pod struct {
	soak    *soak
	name    string
	random  random
	current atomic.Pointer[process]
}

func (p *pod) start(journal *memoryJournal) {
	ctx, kill := context.WithCancel(p.soak.t.Context())
	proc := &process{ctx: ctx}

	var pointsLeft atomic.Int64
	pointsLeft.Store(1 + int64(400*p.random.ExpFloat64()))
	proc.killPoint = func() {
		if p.soak.active() && pointsLeft.Add(-1) == 0 {
			proc.finalJournal = journal.snapshot()
			kill()
		}
	}
	journal.beforeWrite = proc.killPoint

	backend := p.soak.newStore(p.name, func(n *node) store.Store { return n.connect(p.name, proc) })
	observe := func(c *locker.Config) { c.Observer = &p.soak.counts }
	proc.sidecar = p.soak.startSidecarOn(backend, p.name, withJournal(journal), observe)
	p.current.Store(proc)
}

// supervise restarts killed processes until the run ends.
func (p *pod) supervise() {
	for p.soak.active() || p.current.Load().killed() {
		proc := p.current.Load()
		select {
		case <-proc.ctx.Done():
			time.Sleep(p.random.upTo(4 * time.Second))
			proc.stop()
			p.soak.counts.Add("restarts")
			p.start(proc.finalJournal)
		case <-time.After(time.Second):
		}
	}
}

// liveProcess returns the running process, waiting for a restart if needed.
func (p *pod) liveProcess() *process {
	for {
		if proc := p.current.Load(); !proc.killed() {
			return proc
		}
		time.Sleep(10 * time.Millisecond)
	}
}
