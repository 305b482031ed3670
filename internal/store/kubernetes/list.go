package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

const pageSize = 100

// List implements [record.Backend].
func (b *backend) List(ctx context.Context, cursor string) ([]record.Snapshot, string, error) {
	page, next, err := b.list(ctx, b.selector(), cursor, pageSize)

	s, refused := errors.AsType[status](err)
	if refused && cursor != "" && (s.Code == http.StatusGone || s.Code == http.StatusBadRequest) {
		return nil, "", store.ErrInvalidCursor
	}
	return page, next, err
}

// ListUnused implements [record.Backend]. The server selects the Leases by their label.
func (b *backend) ListUnused(ctx context.Context, before time.Time, limit int) ([]record.Snapshot, error) {
	selector := fmt.Sprintf("%s,%s<%d", b.selector(), unusedLabel, max(before.Unix()+1, 0))

	var unused []record.Snapshot
	for cursor := ""; len(unused) < limit; {
		page, next, err := b.list(ctx, selector, cursor, min(limit-len(unused), pageSize))
		if err != nil {
			return nil, err
		}
		unused = append(unused, page...)
		if next == "" {
			break
		}
		cursor = next
	}
	return unused, nil
}

func (b *backend) selector() string { return lockLabel + "=" + b.prefix.label() }

// list returns the readable Leases of one page.
func (b *backend) list(ctx context.Context, selector, cursor string, limit int) (page []record.Snapshot, next string, err error) {
	query := url.Values{"labelSelector": {selector}, "limit": {strconv.Itoa(limit)}, "continue": {cursor}}
	_, err = b.client.stream(ctx, http.MethodGet, b.leases+"?"+query.Encode(), nil, func(body *json.Decoder) (err error) {
		next, err = readList(body, func(l *lease) {
			if got, err := b.decode(l, ""); err == nil {
				page = append(page, got)
			}
		})
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return page, next, nil
}

// readList decodes a LeaseList one item at a time, because a page of large Leases would not fit
// into a sidecar's memory. It returns the cursor of the next page.
func readList(body *json.Decoder, visit func(*lease)) (string, error) {
	var meta struct {
		Continue string `json:"continue"`
	}
	err := readElements(body, func() error {
		field, err := body.Token()
		switch {
		case err != nil:
			return err
		case field == "items":
			return readItems(body, visit)
		case field == "metadata":
			return body.Decode(&meta)
		default:
			return body.Decode(new(json.RawMessage))
		}
	})
	return meta.Continue, err
}

func readItems(body *json.Decoder, visit func(*lease)) error {
	return readElements(body, func() error {
		l := new(lease)
		if err := body.Decode(l); err != nil {
			return err
		}
		visit(l)
		return nil
	})
}

// readElements calls read for each element of the next array or object, which may be null.
func readElements(body *json.Decoder, read func() error) error {
	if opening, err := body.Token(); err != nil || opening == nil {
		return err
	}
	for body.More() {
		if err := read(); err != nil {
			return err
		}
	}
	_, err := body.Token()
	return err
}
