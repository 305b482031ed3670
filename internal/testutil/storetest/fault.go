package storetest

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Fault intercepts a request. It may call execute to run the request on the store.
// It returns the error that the sender gets, or nil to deliver the store's response.
// ctx ends at the request's deadline.
type Fault func(ctx context.Context, execute func()) error

// ErrDown is the error of a store that refuses connections.
var ErrDown = &store.Error{Reason: store.ReasonUnavailable, Certain: true}

var (
	errBroken  = &store.Error{Reason: store.ReasonBroken}
	errTimeout = &store.Error{Reason: store.ReasonTimeout}
)

// DropRequest discards the request, so the sender times out.
func DropRequest(ctx context.Context, _ func()) error {
	<-ctx.Done()
	return errTimeout
}

// DropResponse executes the request and reports a broken connection.
func DropResponse(_ context.Context, execute func()) error {
	execute()
	return errBroken
}

// ExecuteLate reports a broken connection and executes the request 200 ms later.
func ExecuteLate(_ context.Context, execute func()) error {
	time.AfterFunc(200*time.Millisecond, execute)
	return errBroken
}

// DelayResponse delays the response, even past the deadline.
func DelayResponse(delay time.Duration) Fault {
	return BeforeResponse(func() { time.Sleep(delay) })
}

// BeforeResponse calls hook between the execution and the response.
func BeforeResponse(hook func()) Fault {
	return func(_ context.Context, execute func()) error {
		execute()
		hook()
		return nil
	}
}

// Fail returns err without executing the request.
func Fail(err error) Fault {
	return func(context.Context, func()) error { return err }
}

// Unreliable drops a fraction of the requests and responses. It delays the others
// randomly, mostly by much less than maxDelay, so that they are reordered. It calls
// count with "lost_request" or "lost_response" for a dropped message, and with
// "late_request" or "late_response" for one that arrives after the deadline.
func Unreliable(lossRate float64, maxDelay time.Duration, count func(fault string)) Fault {
	transmit := func(ctx context.Context, message string) (arrived bool) {
		time.Sleep(time.Duration(math.Pow(rand.Float64(), 8) * float64(maxDelay)))
		if rand.Float64() < lossRate {
			count("lost_" + message)
			return false
		}
		if ctx.Err() != nil {
			count("late_" + message)
		}
		return true
	}

	return func(ctx context.Context, execute func()) error {
		responded := make(chan struct{})
		go func() {
			if !transmit(ctx, "request") {
				return
			}
			execute()
			if transmit(ctx, "response") {
				close(responded)
			}
		}()

		select {
		case <-responded:
			return nil
		case <-ctx.Done():
			return errTimeout
		}
	}
}
