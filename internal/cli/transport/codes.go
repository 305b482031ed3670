// Code generated from client/internal/transport/codes.go by make generate. DO NOT EDIT.

package transport

import "strings"

// The problem codes that a client acts on. docs/problems.md has all of them.
const (
	CodeAmbiguousGrant       = "ambiguous_grant"
	CodeBodyTooLarge         = "body_too_large"
	CodeDone                 = "done"
	CodeDraining             = "draining"
	CodeForbiddenHost        = "forbidden_host"
	CodeHeld                 = "held"
	CodeInvalidKeep          = "invalid_keep"
	CodeInvalidParameter     = "invalid_parameter"
	CodeInvalidWait          = "invalid_wait"
	CodeKeyConflict          = "key_conflict"
	CodeLost                 = "lost"
	CodeNotDone              = "not_done"
	CodeNotHeld              = "not_held"
	CodeOwnerBusy            = "owner_busy"
	CodeOwnerMismatch        = "owner_mismatch"
	CodeParameterMismatch    = "parameter_mismatch"
	CodeShuttingDown         = "shutting_down"
	CodeTooManyLocks         = "too_many_locks"
	CodeUnauthorized         = "unauthorized"
	CodeUnsupportedMediaType = "unsupported_media_type"
	CodeWaitTimeout          = "wait_timeout"
)

// Class groups the problem codes by what a client can do about them.
type Class int

const (
	ClassUnavailable Class = iota // the sidecar or the store does not work, or denies access
	ClassConflict                 // the lock is busy
	ClassNotHeld                  // the sidecar has no such grant or done record
	ClassLost                     // the lock was lost
	ClassInvalid                  // the request is invalid
)

// Classify returns the class of a problem code. Cron jobs treat a conflict as normal
// contention, so a problem that needs an operator must never map to it.
func Classify(code string) Class {
	switch code {
	case CodeHeld, CodeWaitTimeout, CodeDone, CodeOwnerBusy, CodeOwnerMismatch, CodeParameterMismatch:
		return ClassConflict
	case CodeNotHeld, CodeNotDone:
		return ClassNotHeld
	case CodeLost:
		return ClassLost
	case CodeAmbiguousGrant, CodeBodyTooLarge, CodeUnsupportedMediaType:
		return ClassInvalid
	}

	if strings.HasPrefix(code, "invalid_") {
		return ClassInvalid
	}
	return ClassUnavailable
}
