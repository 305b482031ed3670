package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

const (
	maxStatusBytes  = 64 << 10
	maxMessageBytes = 400
)

const rejectedToken = store.Public("the API server rejects the service account token; it must be current, and have the API server's audience")

// tlsAdvice has no message for a refused handshake, because the sidecar sends no client certificate.
var tlsAdvice = diagnosis.TLSAdvice{Unverified: store.Public("the API server's certificate does not match ca.crt or the server's address")}

var (
	errNoLease = &store.Error{Reason: store.ReasonFailed, Certain: true, Err: errors.New("the Lease does not exist")}

	errNoDate = &store.Error{
		Reason: store.ReasonBroken,
		Err:    store.Public("the API server's response has no Date header; a proxy must not remove it"),
	}

	// errRecordRemoved is certain, because a Lease without its record grants nothing.
	errRecordRemoved = &store.Error{
		Reason:  store.ReasonWriteRefused,
		Certain: true,
		Err:     store.Public("an admission webhook or policy removes the annotation " + recordAnnotation + "; exempt Leases with the label " + lockLabel),
	}
	errChangedByWebhook = &store.Error{
		Reason: store.ReasonWriteRefused,
		Err:    store.Public("an admission webhook or policy changed the Lease; exempt Leases with the label " + lockLabel),
	}
)

var (
	// deniedVerb matches the message of every authorizer, and not that of admission control.
	deniedVerb = regexp.MustCompile(`cannot ([a-z]+) resource "`)

	// claimToken matches the secrets in a record, which a webhook may quote.
	claimToken = regexp.MustCompile(`ls1/[^\s"]*`)
)

// status is the API server's description of a failure.
type status struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
	Details struct {
		Kind              string `json:"kind"`
		RetryAfterSeconds int32  `json:"retryAfterSeconds"`
	} `json:"details"`
}

// readStatus reads an error response. A proxy or the server's flow control may send plain text.
func readStatus(response *http.Response) status {
	var s status
	_ = json.NewDecoder(io.LimitReader(response.Body, maxStatusBytes)).Decode(&s)
	s.Code = response.StatusCode
	if seconds, err := strconv.ParseInt(response.Header.Get("Retry-After"), 10, 32); err == nil {
		s.Details.RetryAfterSeconds = int32(seconds)
	}
	return s
}

func (s status) Error() string { return fmt.Sprintf("status %d: %s", s.Code, s.safeMessage()) }

func (s status) safeMessage() string {
	message := claimToken.ReplaceAllString(s.Message, "[token]")
	return strings.ToValidUTF8(message[:min(len(message), maxMessageBytes)], "")
}

// explained returns the error for a request that had no effect, with a text for clients.
func (s status) explained(reason store.Reason, text store.PublicError) error {
	return &store.Error{Reason: reason, Certain: true, Err: fmt.Errorf("%w (%w)", text, s)}
}

// refusal classifies an error response. A write can take effect despite a 5xx.
func (c *client) refusal(s status) error {
	switch s.Code {
	case http.StatusConflict:
		return record.ErrConflict
	case http.StatusTooManyRequests:
		return record.Throttled(time.Duration(s.Details.RetryAfterSeconds) * time.Second)
	case http.StatusNotFound:
		return c.notFound(s)
	case http.StatusUnauthorized:
		return s.explained(store.ReasonAuthFailed, rejectedToken)
	case http.StatusForbidden:
		return c.forbidden(s)
	case http.StatusUnprocessableEntity, http.StatusRequestEntityTooLarge:
		return writeRefused(s)
	case http.StatusGatewayTimeout, http.StatusRequestTimeout:
		return &store.Error{Reason: store.ReasonTimeout, Err: s}
	}

	if s.Code >= http.StatusInternalServerError {
		return &store.Error{Reason: store.ReasonUnavailable, Err: s}
	}
	return &store.Error{Reason: store.ReasonFailed, Certain: true, Err: s}
}

// notFound never takes the 404 of a proxy for a free lock.
func (c *client) notFound(s status) error {
	switch s.Details.Kind {
	case "leases":
		return errNoLease
	case "namespaces":
		return s.explained(store.ReasonWriteRefused, store.Advice("namespace "+c.namespace+" does not exist; create it, or correct LOCKSIDECAR_KUBERNETES_NAMESPACE"))
	default:
		return s.explained(store.ReasonUnavailable, store.Advice("the server does not serve Leases; check LOCKSIDECAR_KUBERNETES_SERVER"))
	}
}

func (c *client) forbidden(s status) error {
	denied := deniedVerb.FindStringSubmatch(s.Message)
	if denied == nil {
		return writeRefused(s)
	}
	c.denials.Add(1)
	return s.explained(store.ReasonAuthFailed, store.Public(missingPermissions(c.namespace, denied[1])))
}

// writeRefused shows the server's message, which names the quota, the policy or the field.
func writeRefused(s status) error {
	return &store.Error{Reason: store.ReasonWriteRefused, Certain: true, Err: store.Public("the API server refuses the Lease: " + s.safeMessage())}
}

// notSent classifies the failure of a request that had no connection.
func notSent(ctx context.Context, err error) error {
	if advice := tlsAdvice.Explain(err); advice != nil {
		err = fmt.Errorf("%w: %w", advice, err)
	}
	if ctx.Err() != nil {
		return &store.Error{Reason: store.ReasonTimeout, Certain: true, Err: err}
	}
	return &store.Error{Reason: store.ReasonUnavailable, Certain: true, Err: err}
}

// interrupted classifies the failure of a request that may have reached the server.
func interrupted(ctx context.Context, err error) error {
	if _, classified := errors.AsType[*store.Error](err); classified {
		return err
	}
	if ctx.Err() != nil {
		return &store.Error{Reason: store.ReasonTimeout, Err: err}
	}
	return &store.Error{Reason: store.ReasonBroken, Err: err}
}

func hasReason(err error, reason store.Reason) bool {
	failure, ok := errors.AsType[*store.Error](err)
	return ok && failure.Reason == reason
}
