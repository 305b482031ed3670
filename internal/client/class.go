package client

import (
	"errors"
	"strings"
)

// Class groups the errors of a [Client] by what the caller can do about them.
type Class int

const (
	ClassNone        Class = iota // no error, or none of the following
	ClassConflict                 // the lock is busy, or this client does not hold it
	ClassLost                     // the lock was lost
	ClassInvalid                  // the request is invalid
	ClassUnavailable              // the sidecar or the store is unavailable, or access was denied
)

// Classify returns the class of an error, which may be wrapped.
func Classify(err error) Class {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return classifyProblem(refused.Code)
	}
	if _, ok := errors.AsType[*UnreachableError](err); ok || errors.Is(err, ErrToken) {
		return ClassUnavailable
	}
	if errors.Is(err, ErrStreamEnded) {
		return ClassLost
	}
	return ClassNone
}

// classifyProblem maps the codes of docs/problems.md. Cron jobs treat a conflict as normal
// contention, so a problem that needs an operator must never map to it.
func classifyProblem(code string) Class {
	switch code {
	case "done", "not_done", "held", "queued", "wait_timeout", "owner_busy", "owner_mismatch", "parameter_mismatch", "not_held":
		return ClassConflict
	case "lost":
		return ClassLost
	case "ambiguous_grant", "body_too_large", "unsupported_media_type":
		return ClassInvalid
	case "invalid_request": // caused by a proxy, not by the caller
		return ClassUnavailable
	}

	if strings.HasPrefix(code, "invalid_") {
		return ClassInvalid
	}
	return ClassUnavailable
}

// ProblemCode returns the code of an error response, or "" for any other error.
func ProblemCode(err error) string {
	if refused, ok := errors.AsType[*RefusedError](err); ok {
		return refused.Code
	}
	return ""
}
