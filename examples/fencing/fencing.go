// Package fencing shows how a resource can reject a former lock holder.
//
// A paused process can resume after another client has acquired the lock.
// Fencing tokens rise with each grant, so a resource that remembers the highest
// token can detect it. Each file shows one technique.
//
// Every technique records the token when the holder reads. Checking only writes
// is not enough: if A reads, B reads, A writes and B writes, both writes have the
// highest token so far, and B overwrites a change that it has not seen.
package fencing

import "errors"

// ErrStale means that a later holder of the lock has already used the resource.
var ErrStale = errors.New("a later holder of the lock has already used the resource")
