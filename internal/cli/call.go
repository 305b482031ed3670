package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/duration"
	"github.com/locksidecar/locksidecar/internal/cli/transport"
	"github.com/locksidecar/locksidecar/internal/store"
)

// ResponseTimeout is how long a command waits for the sidecar, in addition to any
// requested wait. One API call can involve several store requests.
const ResponseTimeout = 5 * store.MaxRequestTimeout

// Call sends one request. See [transport.Sidecar.Call].
func (c *Client) Call(ctx context.Context, method, path string, params url.Values, result any) (transport.Response, error) {
	return c.sidecar.Call(ctx, method, path, params, result)
}

// WatchHolders follows a lock's holders. See [transport.WatchHolders].
func (c *Client) WatchHolders(ctx context.Context, key string, changed func(api.Holders, json.RawMessage) error) error {
	return transport.WatchHolders(ctx, &c.sidecar, key, changed)
}

// WithTimeout returns a context whose expiry is reported as an [*UnreachableError].
func (c *Client) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	cause := &UnreachableError{URL: c.URL(), Sent: true, Err: fmt.Errorf("timed out after %s", duration.Format(timeout))}
	return context.WithTimeoutCause(ctx, timeout, cause)
}
