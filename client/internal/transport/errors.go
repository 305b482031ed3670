package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
)

var (
	// ErrUnavailable matches an [*UnreachableError] and a token that cannot be read.
	ErrUnavailable = errors.New("the lock service is unavailable")

	// ErrStreamEnded means that an event stream has ended. The lock of a [Stream] ends with it.
	ErrStreamEnded = errors.New("the sidecar's event stream ended")

	// ErrUnexpectedJSON describes a successful response whose body cannot be decoded.
	ErrUnexpectedJSON = errors.New("the server is not a locksidecar: it did not return the expected JSON")
)

// UnreachableError means that no complete, valid response arrived.
type UnreachableError struct {
	URL  string
	Sent bool // the sidecar may have executed the request
	Err  error
}

func (e *UnreachableError) Error() string {
	if e.Sent {
		return fmt.Sprintf("no response from the sidecar at %s: %v", e.URL, e.Err)
	}
	return fmt.Sprintf("no sidecar at %s: %v", e.URL, e.Err)
}

func (e *UnreachableError) Unwrap() error { return e.Err }

// Is matches [ErrUnavailable].
func (e *UnreachableError) Is(target error) bool { return target == ErrUnavailable }

// Unreachable wraps a transport error. If ctx has ended, it returns ctx's cause instead.
func (e Endpoint) Unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	var opErr *net.OpError
	dialFailed := errors.As(err, &opErr) && opErr.Op == "dial"
	return &UnreachableError{URL: e.URL, Sent: !dialFailed, Err: err}
}

// tokenError means that the API token cannot be read.
type tokenError struct{ err error }

func (e *tokenError) Error() string        { return "cannot read the API token: " + e.err.Error() }
func (e *tokenError) Unwrap() error        { return e.err }
func (e *tokenError) Is(target error) bool { return target == ErrUnavailable }

// TemporaryStatus reports whether an error response describes an outage that may end by itself.
func TemporaryStatus(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}

// IsDisconnect reports whether the sidecar did not respond, or has ended a stream.
func IsDisconnect(err error) bool {
	return errors.As(err, new(*UnreachableError)) || errors.Is(err, ErrStreamEnded)
}

// DescribeProblem returns the message for an error response.
func DescribeProblem(status int, code, title, detail string) string {
	switch {
	case code == "":
		return fmt.Sprintf("unexpected response %d %s; check that the URL points to a sidecar's lock API", status, http.StatusText(status))
	case detail == "":
		return title
	default:
		return title + ": " + detail
	}
}
