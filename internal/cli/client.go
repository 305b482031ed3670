// Package cli is what the commands share: a client of the lock API, and tables for people.
//
// It does not use the public Go client. That is a module of its own, and go install would
// build the commands with a published version of it instead of the one in the same commit.
package cli

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/usertext"
)

// DefaultURL is the sidecar's default address.
const DefaultURL = "http://127.0.0.1:5625"

const (
	dialTimeout = 2 * time.Second

	// idleTimeout is shorter than the sidecar's, which is 3 minutes.
	idleTimeout = time.Minute
)

// errInvalidURL does not quote the URL, which may contain a password.
var errInvalidURL = errors.New("invalid sidecar URL: use http://host:port or unix:///path (HTTPS is not supported)")

// Client sends requests to one sidecar, and never retries them. It is safe for concurrent use.
type Client struct {
	endpoint
	token func() (string, error) // nil if there is none

	calls   *http.Transport
	streams *http.Transport
}

// NewClient returns a client for http://host:port or unix:///path. It does not connect yet.
// Unless tokenFile is empty, each request reads the API token from it.
func NewClient(rawURL, tokenFile string) (*Client, error) {
	target, err := parseEndpoint(rawURL)
	if err != nil {
		return nil, err
	}

	c := target.client()
	if tokenFile != "" {
		c.token = func() (string, error) { return usertext.ReadSecret(tokenFile) }
	}
	return c, nil
}

// NewEmbeddedClient returns a client for a sidecar in this process.
func NewEmbeddedClient(address, token string) *Client {
	c := endpoint{url: "http://" + address, host: address}.client()
	c.token = func() (string, error) { return token, nil }
	return c
}

// URL returns the sidecar's URL.
func (c *Client) URL() string { return c.url }

// Close closes idle connections. It does not release any lock.
func (c *Client) Close() { c.calls.CloseIdleConnections() }

// endpoint is a parsed sidecar URL.
type endpoint struct {
	url    string // for messages
	host   string // for the Host header
	socket string // the path of a Unix socket; empty for TCP
}

func parseEndpoint(rawURL string) (endpoint, error) {
	u, err := url.Parse(rawURL)
	if err != nil || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return endpoint{}, errInvalidURL
	}

	switch {
	case u.Scheme == "http" && u.Hostname() != "" && strings.Trim(u.Path, "/") == "":
		return endpoint{url: "http://" + u.Host, host: u.Host}, nil
	case u.Scheme == "unix" && u.Host == "" && strings.HasPrefix(u.Path, "/") && !strings.HasSuffix(u.Path, "/"):
		return endpoint{url: "unix://" + u.Path, host: "localhost", socket: u.Path}, nil
	default:
		return endpoint{}, errInvalidURL
	}
}

// client neither uses a proxy nor follows redirects: both would expose the token.
func (e endpoint) client() *Client {
	return &Client{
		endpoint: e,
		calls:    &http.Transport{DialContext: e.dial, DisableCompression: true, IdleConnTimeout: idleTimeout},

		// A child process can inherit a stream's connection, so no other request may use it.
		streams: &http.Transport{DialContext: e.dial, DisableCompression: true, DisableKeepAlives: true},
	}
}

func (e endpoint) dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: dialTimeout}
	if e.socket != "" {
		return dialer.DialContext(ctx, "unix", e.socket)
	}
	return dialer.DialContext(ctx, network, address)
}
