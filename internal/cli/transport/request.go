// Code generated from client/internal/transport/request.go by make generate. DO NOT EDIT.

package transport

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
)

// maxResponseBytes bounds memory use if the server is not a sidecar. It is about six
// times the size of a list of 10,000 locks.
const maxResponseBytes = 64 << 20

// Sidecar sends requests to one sidecar, and never retries them.
type Sidecar struct {
	Endpoint

	// Calls has the connections for short requests, and Streams those for event streams.
	Calls, Streams *http.Transport

	// Token returns the current API token. It is nil if there is none.
	Token func() (string, error)

	// NewError converts an error response. problem is nil if the body is not a problem document.
	NewError func(status int, problem []byte) error
}

// Response is a successful response.
type Response struct {
	Status int
	Body   json.RawMessage
}

// Call sends one request. The path is not percent-encoded: "/locks/" + key works for any
// key. If result is not nil, Call decodes the body into it.
//
// Call has no timeout of its own. If ctx ends first, the error is the context's cause, and
// the sidecar may still have executed the request.
func (s *Sidecar) Call(ctx context.Context, method, path string, params url.Values, result any) (Response, error) {
	return s.CallWithHeader(ctx, method, path, params, nil, result)
}

// CallWithHeader is [Sidecar.Call] with additional header fields.
func (s *Sidecar) CallWithHeader(ctx context.Context, method, path string, params url.Values, extra http.Header, result any) (Response, error) {
	header := http.Header{"Accept": {"application/json"}}
	maps.Copy(header, extra)
	response, err := s.send(ctx, s.Calls, method, path, params, header)
	if err != nil {
		return Response{}, err
	}

	body, err := s.readBody(ctx, response)
	if err != nil {
		return Response{}, err
	}
	if result != nil && json.Unmarshal(body, result) != nil {
		return Response{}, s.Unreachable(ctx, ErrUnexpectedJSON)
	}
	return Response{Status: response.StatusCode, Body: body}, nil
}

// send returns a successful response as soon as its header has arrived.
func (s *Sidecar) send(ctx context.Context, via *http.Transport, method, path string, params url.Values, header http.Header) (*http.Response, error) {
	// A query string preserves invalid UTF-8 for the sidecar to reject. JSON encoding would
	// silently replace it.
	target := url.URL{Scheme: "http", Host: s.Host, Path: path, RawPath: escapeKey(path), RawQuery: params.Encode()}
	request, err := http.NewRequestWithContext(ctx, method, target.String(), nil)
	if err != nil {
		return nil, err
	}

	request.Header = header
	if err := s.authorize(request); err != nil {
		return nil, &tokenError{err}
	}

	response, err := via.RoundTrip(request)
	if err != nil {
		return nil, s.Unreachable(ctx, err)
	}
	if response.StatusCode >= 200 && response.StatusCode <= 299 {
		return response, nil
	}

	body, err := s.readBody(ctx, response)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(response.Header.Get("Content-Type"), "application/problem+json") {
		body = nil
	}
	return nil, s.NewError(response.StatusCode, body)
}

// escapeKey percent-encodes the key in a path such as /locks/KEY, including its slashes.
func escapeKey(path string) string {
	route, key, ok := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if !ok {
		return path
	}
	return "/" + route + "/" + url.PathEscape(key)
}

// authorize adds the current API token to a request.
func (s *Sidecar) authorize(request *http.Request) error {
	if s.Token == nil {
		return nil
	}

	token, err := s.Token()
	if err != nil {
		return err
	}
	if strings.ContainsFunc(token, isForbiddenInHeader) {
		return errors.New("it contains a control character")
	}
	request.Header.Set("Authorization", "Bearer "+token)
	return nil
}

func isForbiddenInHeader(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }

// readBody reads and closes a response's body. Closing it with unread data would reset the
// connection, and the sidecar would stop renewing the lock.
func (s *Sidecar) readBody(ctx context.Context, response *http.Response) ([]byte, error) {
	defer response.Body.Close()

	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err != nil {
		return nil, s.Unreachable(ctx, err)
	}
	return body, nil
}
