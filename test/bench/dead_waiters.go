package main

import (
	"errors"
	"fmt"
	"time"
)

const deadWaiterCount = 20

// doomedQueue is a held lock with a live waiter behind the waiters that will be killed.
type doomedQueue struct {
	deployment
	doomed  []*process
	release func()
	granted chan grantTime // to the live waiter
}

type grantTime struct {
	at  time.Time
	err error
}

// deadWaiters measures the handover past waiters whose sidecars were killed just before the
// release. The stores mostly wait for timeouts, so all are measured at once.
func deadWaiters(r *runner) (results []result) {
	var queues []*doomedQueue
	for _, store := range allStores {
		d := r.deploy(store)
		queues = append(queues, &doomedQueue{deployment: d, doomed: r.startSidecars(deadWaiterCount, "", d.settings...)})
	}
	for _, q := range queues { // after all processes have started, so that no wait ends meanwhile
		r.fillQueue(q)
	}
	time.Sleep(2 * time.Second) // on etcd, a waiter keeps its place for a TTL if it dies in its first second

	var released []time.Time
	for _, q := range queues {
		for _, sidecar := range q.doomed {
			check(sidecar.cmd.Process.Kill())
		}
		released = append(released, time.Now())
		q.release()
	}

	for i, q := range queues {
		grant := <-q.granted
		check(grant.err)
		results = append(results, result{
			name:    fmt.Sprintf("%s, handover after %d waiting sidecars were killed", allStores[i].name, deadWaiterCount),
			unit:    "s",
			value:   grant.at.Sub(released[i]).Seconds(),
			highest: maxDeadWaiterSeconds,
		})
	}
	return results
}

func (r *runner) fillQueue(q *doomedQueue) {
	const key = "leader"
	q.release = r.holdLock(q.sidecars[0], key)
	q.granted = make(chan grantTime, 1)

	answered := make(chan error, deadWaiterCount)
	for _, w := range r.contendingWorkers(q.doomed, key, deadWaiterCount) {
		go func() { answered <- w.Acquire() }()
	}
	r.awaitQueue(q.sidecars[0], key, deadWaiterCount, func() int { return len(answered) })

	live := r.contendingWorkers(q.sidecars[1:], key, 1)[0] // only now, since an unused connection times out
	go func() {
		err := live.Acquire()
		q.granted <- grantTime{time.Now(), err}
	}()
	r.awaitQueue(q.sidecars[0], key, deadWaiterCount+1, func() int { return len(answered) + len(q.granted) })

	if len(answered) > 0 {
		check(errors.Join(errors.New("a waiter left the queue before it was killed"), <-answered))
	}
}
