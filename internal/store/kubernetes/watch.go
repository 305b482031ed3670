package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// minWatchSeconds is half of the longest watch. The range is client-go's, and spreads reconnects.
const minWatchSeconds = 300

// errWatchNotAllowed saves a request that the server would deny and log. Waiters then poll.
var errWatchNotAllowed = errors.New("the Role allows watches only of named Leases")

type watchEvent struct {
	Type   string          `json:"type"`
	Object json.RawMessage `json:"object"` // a Lease, or a status if the type is ERROR
}

// Watch implements [record.Backend]. It never resumes from a resourceVersion, so it cannot fail
// with 410 Gone: each watch starts with the current state of the Leases that match.
func (b *backend) Watch(ctx context.Context, filter record.Filter, ready func(), changed func(record.Event)) error {
	if b.lastReview.Load().allowsOnlyByName("watch") && filter.Key == "" {
		return errWatchNotAllowed
	}

	query := url.Values{"watch": {"true"}, "timeoutSeconds": {strconv.Itoa(minWatchSeconds + rand.N(minWatchSeconds))}}
	if filter.Key != "" {
		query.Set("fieldSelector", "metadata.name="+b.prefix.leaseName(filter.Key))
	} else {
		query.Set("labelSelector", notifyLabel+filter.Process)
	}

	_, err := b.client.stream(ctx, http.MethodGet, b.leases+"?"+query.Encode(), nil, func(body *json.Decoder) error {
		ready()
		return b.readEvents(body, filter.Key, changed)
	})
	return err
}

func (b *backend) readEvents(body *json.Decoder, key store.Key, changed func(record.Event)) error {
	for {
		var e watchEvent
		if err := body.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}

		if e.Type == "ERROR" {
			var s status
			_ = json.Unmarshal(e.Object, &s) // the watch has failed in any case
			return b.client.refusal(s)
		}
		if event, ok := b.eventOf(e, key); ok {
			changed(event)
		}
	}
}

// eventOf converts an event, unless it belongs to no key.
func (b *backend) eventOf(e watchEvent, key store.Key) (record.Event, bool) {
	var l lease
	if json.Unmarshal(e.Object, &l) != nil {
		return record.Event{}, false
	}

	got, err := b.decode(&l, key)
	switch {
	case err != nil:
		version, _ := l.version()
		return record.Event{Key: key, Version: version, Left: true}, key != ""
	case e.Type == "DELETED": // also sent when the Lease no longer matches
		return record.Event{Key: got.Key, Version: got.Version, Left: true}, true
	default:
		return record.Event{Key: got.Key, Version: got.Version, Snapshot: &got}, true
	}
}
