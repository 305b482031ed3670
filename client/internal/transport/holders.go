package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// silenceTimeout is three times the interval of a stream's keep-alive comments.
const silenceTimeout = 30 * time.Second

var errSilence = fmt.Errorf("timed out after %s", silenceTimeout)

// WatchHolders calls changed with a lock's current holders, and again after each change.
// It returns when changed fails, ctx is done, or the sidecar stops or hangs.
func WatchHolders[Holders any](ctx context.Context, s *Sidecar, key string, changed func(Holders, json.RawMessage) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	silence := time.AfterFunc(silenceTimeout, func() { cancel(s.Unreachable(ctx, errSilence)) })
	defer silence.Stop()

	response, err := s.send(ctx, s.Streams, http.MethodGet, "/holders/"+key, nil, http.Header{"Accept": {"text/event-stream"}})
	if err != nil {
		return err
	}
	defer response.Body.Close()

	events := NewEventReader(response.Body)
	events.OnLine = func() { silence.Reset(silenceTimeout) }
	for {
		var holders Holders
		data, err := nextHolders(events, &holders)
		if err != nil {
			return s.Unreachable(ctx, err)
		}

		silence.Stop() // changed may block
		if err := changed(holders, data); err != nil {
			return err
		}
		silence.Reset(silenceTimeout)
	}
}

// nextHolders skips the event kinds of later versions.
func nextHolders(events EventReader, holders any) (json.RawMessage, error) {
	for {
		kind, data, err := events.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, ErrStreamEnded
		case err != nil:
			return nil, err
		case kind != "holders":
			continue
		}

		if err := json.Unmarshal(data, holders); err != nil {
			return nil, fmt.Errorf("invalid event: %w", err)
		}
		return data, nil
	}
}
