package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/locksidecar/locksidecar/client/internal/transport"
)

const (
	// releaseTimeout allows for one store request of up to 3 s.
	releaseTimeout = 5 * time.Second

	// lastEventTimeout bounds the wait for the end of a released lock's stream.
	lastEventTimeout = time.Second
)

// Release releases the lock. Call it only after the work has stopped. Further calls return
// the same result.
//
// Its only error is [ErrLost], for a loss at any time since the lock was acquired. If the
// store does not confirm the release, the sidecar keeps trying until the lock expires.
func (l *Lock) Release() error {
	return l.finish(func(loss error) error {
		if loss != nil || l.stream == nil {
			return loss
		}
		return l.releasePlain()
	})
}

// finish ends the work, calls release with any loss so far, and closes the stream.
func (l *Lock) finish(release func(loss error) error) error {
	l.releaseOnce.Do(func() {
		l.releaseErr = release(l.endWork())
		if l.stream != nil {
			l.stream.Close()
			<-l.streamEnded
		}
	})
	return l.releaseErr
}

// releasePlain ignores an outage: the lock was valid until the work ended, and closing the
// stream releases it too.
func (l *Lock) releasePlain() error {
	if err := l.sendRelease(l.handle()); errors.Is(err, ErrLost) {
		return err
	}
	return nil
}

// handle returns the parameters that restrict a request to this grant.
func (l *Lock) handle() url.Values {
	params := l.stream.grant.handle()
	params.Set("owner", l.owner)
	return params
}

func (l *Lock) sendRelease(params url.Values) error {
	ctx, cancel := l.client.withTimeout(context.Background(), releaseTimeout)
	defer cancel()

	_, err := l.client.call(ctx, http.MethodDelete, "/locks/"+l.stream.grant.Key, params, nil)
	switch code := Code(err); {
	case err == nil:
		l.awaitStreamEnd()
	case code == transport.CodeNotHeld, code == transport.CodeOwnerMismatch:
		return lostError("revoked")
	}
	return err
}

// awaitStreamEnd lets the stream end by itself, so that its connection can be reused.
func (l *Lock) awaitStreamEnd() {
	select {
	case <-l.streamEnded:
	case <-time.After(lastEventTimeout):
	}
}
