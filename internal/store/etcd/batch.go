package etcd

import (
	"context"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// maxBatchSize is well below the default of etcd's --max-txn-ops, 128. etcd adds the size of a
	// nested transaction to that of the batch, so that flag must be at least 33.
	maxBatchSize = 32

	maxBatchDelay = 2 * time.Millisecond
)

// batcher combines concurrent operations into transactions, in order of arrival. An
// operation is delayed only if others are in progress.
type batcher struct {
	kv clientv3.KV

	mu      sync.Mutex
	active  int // calls of do
	pending []batchedOp
}

type batchedOp struct {
	ctx  context.Context
	op   clientv3.Op
	done chan opResult
}

type opResult struct {
	response *pb.ResponseOp
	header   *pb.ResponseHeader
	err      error
}

// do runs op in a transaction.
func (b *batcher) do(ctx context.Context, op clientv3.Op) opResult {
	done := make(chan opResult, 1)
	b.enter(batchedOp{ctx: ctx, op: op, done: done})
	defer b.leave()

	select {
	case result := <-done:
		return result
	case <-ctx.Done():
		return opResult{err: ctx.Err()}
	}
}

func (b *batcher) enter(op batchedOp) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.active++
	b.pending = append(b.pending, op)

	switch {
	case b.active == 1 || len(b.pending) == maxBatchSize:
		go b.commit(b.pending)
		b.pending = nil
	case len(b.pending) == 1:
		time.AfterFunc(maxBatchDelay, b.flush)
	}
}

func (b *batcher) leave() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.active--
}

func (b *batcher) flush() {
	b.mu.Lock()
	batch := b.pending
	b.pending = nil
	b.mu.Unlock()

	b.commit(batch)
}

func (b *batcher) commit(batch []batchedOp) {
	batch = slices.DeleteFunc(batch, func(op batchedOp) bool { return op.ctx.Err() != nil })
	if len(batch) == 0 {
		return
	}

	ops := make([]clientv3.Op, len(batch))
	callers := make([]context.Context, len(batch))
	for i := range batch {
		ops[i] = batch[i].op
		callers[i] = batch[i].ctx
	}

	ctx, cancel := withLatestDeadline(callers)
	defer cancel()
	response, err := b.kv.Txn(ctx).Then(ops...).Commit()
	if err == nil && len(response.Responses) != len(ops) {
		err = errMalformed
	}

	for i := range batch {
		if err != nil {
			batch[i].done <- opResult{err: err}
		} else {
			batch[i].done <- opResult{response: response.Responses[i], header: response.Header}
		}
	}
}

// withLatestDeadline returns a context that lasts as long as any caller may wait.
func withLatestDeadline(callers []context.Context) (context.Context, context.CancelFunc) {
	var latest time.Time
	for _, ctx := range callers {
		deadline, ok := ctx.Deadline()
		if !ok {
			return context.WithCancel(context.Background())
		}
		if deadline.After(latest) {
			latest = deadline
		}
	}
	return context.WithDeadline(context.Background(), latest)
}
