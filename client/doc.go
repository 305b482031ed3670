// Package client acquires distributed locks through a locksidecar.
//
//	err := locks.Do(ctx, "orders/42", func(ctx context.Context, lock *client.Lock) error {
//		return save(ctx, order, lock.FencingToken) // ctx is canceled if the lock is lost
//	}, client.Wait(time.Minute))
//
// [Client.Do] runs a function under a lock, a semaphore ([Limit]) or a read lock ([Shared]).
// [Client.Once] runs it once for an ID, and remembers a success for 24 hours unless you pass
// [Keep]. [Client.Lead] runs it whenever this process is the leader. [Client.Schedule] runs it
// at each tick of a cron expression, in one of the replicas.
// [Client.Holders] and [Client.Watch] show who holds a lock.
//
// # What a lock guarantees
//
// A lock is held until its function returns. Canceling the context tells the function to
// stop, and does not release the lock. The sidecar renews the lock, and releases it at once
// if this process dies. A process that hangs keeps its lock until [MaxHold].
//
// Locks are not reentrant: the goroutines of a process exclude each other like separate
// processes.
//
// A lock can be lost, for example if the store is unreachable for longer than the [TTL].
// The function's context is then canceled before the lock's validity ends, also if the
// sidecar hangs, and the call returns [ErrLost]. A paused process cannot react in time, so
// pass [Lock.FencingToken] to the resource that the lock protects.
//
// # Errors
//
// Use [errors.Is] with [ErrHeld], [ErrLost], [ErrUnavailable] and [ErrInvalid]. An [*Error]
// has the sidecar's code and detail.
//
// A call that waits out an outage logs its start and its end with the default logger of
// [log/slog].
package client
