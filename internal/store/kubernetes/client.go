package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

const userAgent = "locksidecar" // also the name in managedFields

// client sends requests to the API server. It never repeats one.
type client struct {
	server      string
	namespace   string
	token       func() (string, error)
	connections *connections

	denials atomic.Int64 // counts the requests that lacked a permission
}

func newClient(server, namespace string, token func() (string, error), tlsConfig func() (*tls.Config, error)) *client {
	return &client{server: server, namespace: namespace, token: token, connections: newConnections(tlsConfig)}
}

// call sends a request and decodes the response into out. It also reads the server's clock,
// even if the server refuses the request.
func (c *client) call(ctx context.Context, method, path string, in, out any) (record.Reading, error) {
	return c.stream(ctx, method, path, in, func(body *json.Decoder) error { return body.Decode(out) })
}

// stream is like call, for a response that is too large or too slow to decode at once.
func (c *client) stream(ctx context.Context, method, path string, in any, read func(*json.Decoder) error) (record.Reading, error) {
	conn := c.connections.current.Load()
	request, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(conn.ctx, cancel)()

	reading, err := c.exchange(request, conn, method, path, in, read)
	if !errors.Is(request.Err(), context.Canceled) && suggestsBrokenServer(err) {
		c.connections.replaceIfNotReady(c.isReady)
	}
	return reading, err
}

// suggestsBrokenServer reports whether a request timed out or got a 5xx.
func suggestsBrokenServer(err error) bool {
	refusal, refused := errors.AsType[status](err)
	return hasReason(err, store.ReasonTimeout) || refused && refusal.Code >= http.StatusInternalServerError
}

// isReady reports whether a connection's server responds, and does not report a failure.
func (c *client) isReady(ctx context.Context, conn *connection) bool {
	ctx, cancel := context.WithTimeout(ctx, readinessTimeout)
	defer cancel()

	response, err := c.send(ctx, conn, http.MethodGet, "/readyz", nil)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode < http.StatusInternalServerError
}

func (c *client) exchange(ctx context.Context, conn *connection, method, path string, in any, read func(*json.Decoder) error) (record.Reading, error) {
	response, err := c.send(ctx, conn, method, path, in)
	if err != nil {
		return record.Reading{}, err
	}
	defer response.Body.Close()

	date, dateErr := http.ParseTime(response.Header.Get("Date"))
	reading := record.Reading{Time: date, Resolution: time.Second}
	if response.StatusCode >= http.StatusMultipleChoices {
		return reading, c.refusal(readStatus(response))
	}
	if dateErr != nil {
		return reading, errNoDate
	}

	if err := read(json.NewDecoder(response.Body)); err != nil {
		return reading, interrupted(ctx, err)
	}
	_, _ = io.CopyN(io.Discard, response.Body, maxStatusBytes) // otherwise Close resets the stream
	return reading, nil
}

func (c *client) send(ctx context.Context, conn *connection, method, path string, in any) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	request, err := c.newRequest(httptrace.WithClientTrace(ctx, trace), method, path, in)
	if err != nil {
		return nil, err
	}

	response, err := conn.transport.RoundTrip(request)
	switch {
	case err == nil:
		return response, nil
	case connected.Load():
		return nil, interrupted(ctx, err)
	default:
		return nil, notSent(ctx, err)
	}
}

func (c *client) newRequest(ctx context.Context, method, path string, in any) (*http.Request, error) {
	token, err := c.token()
	if err != nil {
		cause := fmt.Errorf("%w: %w", store.Public("the service account token cannot be read"), err)
		return nil, &store.Error{Reason: store.ReasonAuthFailed, Certain: true, Err: cause}
	}

	var body []byte
	if in != nil {
		body, _ = json.Marshal(in) // the types of this package always encode
	}
	request, err := http.NewRequestWithContext(ctx, method, c.server+path, bytes.NewReader(body))
	if err != nil {
		return nil, &store.Error{Reason: store.ReasonFailed, Certain: true, Err: err}
	}

	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("User-Agent", userAgent)
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return request, nil
}
