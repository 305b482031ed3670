package transport

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
)

// Stream is the event stream of a bound lock. The lock ends with the stream.
type Stream struct {
	// First has the response's status and the data of the first event.
	First Response

	Events EventReader

	// Conn is nil if the connection can be reused, because it may then belong to another
	// lock as soon as this stream has ended.
	Conn net.Conn

	cancel context.CancelFunc
}

// Event is one event of a [Stream].
type Event struct {
	Kind string // a newer sidecar may send unknown kinds
	Data json.RawMessage
}

// Bind acquires a lock with bind=connection, and decodes the first event into grant. The lock is
// held until the stream is closed or this process exits. ctx applies only until Bind returns.
func (s *Sidecar) Bind(ctx context.Context, key string, params url.Values, header http.Header, grant any) (*Stream, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	streamCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, cancel)

	stream, err := s.openStream(streamCtx, key, params, header)
	if err == nil {
		err = stream.readGrant(grant)
	}
	if !detach() {
		err = context.Cause(ctx) // ctx ended first, which canceled the stream
	}
	if err != nil {
		cancel()
		return nil, err
	}

	stream.cancel = cancel
	return stream, nil
}

func (s *Sidecar) openStream(ctx context.Context, key string, params url.Values, extra http.Header) (*Stream, error) {
	query := url.Values{"bind": {"connection"}}
	maps.Copy(query, params)
	header := http.Header{"Accept": {"text/event-stream"}}
	maps.Copy(header, extra)

	var conn net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) { conn = info.Conn },
	})
	response, err := s.send(ctx, s.Streams, http.MethodPost, "/locks/"+key, query, header)
	if err != nil {
		return nil, err
	}

	stream := &Stream{First: Response{Status: response.StatusCode}, Events: NewEventReader(response.Body)}
	if response.Close || s.Streams.DisableKeepAlives {
		stream.Conn = conn
	}
	return stream, nil
}

func (s *Stream) readGrant(grant any) error {
	first, err := s.Next()
	if err != nil {
		return err
	}
	if err := first.Decode(grant); err != nil {
		return err
	}
	if first.Kind != "held" && first.Kind != "at_risk" {
		return fmt.Errorf("%w before the lock was granted: the first event was %q", ErrStreamEnded, first.Kind)
	}

	s.First.Body = first.Data
	return nil
}

// Next waits for the next event. Its errors wrap [ErrStreamEnded]. If the sidecar hangs,
// Next blocks, so rely on the lock only until the end of its latest validity.
func (s *Stream) Next() (Event, error) {
	kind, data, err := s.Events.Next()
	if err != nil {
		return Event{}, fmt.Errorf("%w: %w", ErrStreamEnded, err)
	}
	return Event{Kind: kind, Data: data}, nil
}

// Decode decodes the event's data into fields. Its errors wrap [ErrStreamEnded].
func (e Event) Decode(fields any) error {
	if err := json.Unmarshal(e.Data, fields); err != nil {
		return fmt.Errorf("%w: invalid %q event: %w", ErrStreamEnded, e.Kind, err)
	}
	return nil
}

// Close ends the stream, which releases the lock. It is idempotent and unblocks Next.
func (s *Stream) Close() {
	// Closing alone would not end a connection that another process has inherited.
	if conn, ok := s.Conn.(interface{ CloseWrite() error }); ok {
		_ = conn.CloseWrite()
	}
	s.cancel()
}
