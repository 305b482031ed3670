package postgres

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// Watch implements [record.Backend].
func (b *backend) Watch(ctx context.Context, filter record.Filter, ready func(), changed func(record.Event)) error {
	notified := func(payload string) {
		if event, ok := parseEvent(payload); ok {
			changed(event)
		}
	}
	sub := &subscription{channel: b.channel(filter), ready: ready, notified: notified}
	if filter.Process == "" {
		return b.listener.listen(ctx, sub)
	}
	return b.waiters.whileWaiting(ctx, filter.Process, func(ctx context.Context) error { return b.listener.listen(ctx, sub) })
}

// channel returns the name of a filter's channel. It is a hash, because a name has at most
// 63 bytes and cannot be passed to LISTEN as a parameter.
func (b *backend) channel(f record.Filter) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", b.schema, b.prefix, f.Key, f.Process))
	return fmt.Sprintf("locksidecar_%x", sum[:16])
}

// parseEvent reads the version and the key from a payload. Any role can send one.
func parseEvent(payload string) (event record.Event, ok bool) {
	number, name, _ := strings.Cut(payload, " ")
	version, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return event, false
	}
	key, err := store.ParseKey(name)
	return record.Event{Key: key, Version: version}, err == nil
}
