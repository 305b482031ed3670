// Package cli is what the commands share: a client of the lock API, and tables for people.
//
// It does not use the public Go client. That is a module of its own, and go install would
// build the commands with a published version of it instead of the one in the same commit.
// The code that they share is generated into package transport.
package cli

import (
	"github.com/locksidecar/locksidecar/internal/base/textfile"
	"github.com/locksidecar/locksidecar/internal/cli/transport"
)

// DefaultURL is the sidecar's default address.
const DefaultURL = "http://127.0.0.1:5625"

// Client sends requests to one sidecar, and never retries them. It is safe for concurrent use.
type Client struct {
	sidecar transport.Sidecar
}

// NewClient returns a client for http://host:port or unix:///path. It does not connect yet.
// Unless tokenFile is empty, each request reads the API token from it.
func NewClient(rawURL, tokenFile string) (*Client, error) {
	target, err := transport.ParseEndpoint(rawURL)
	if err != nil {
		return nil, err
	}

	c := clientOf(target)
	if tokenFile != "" {
		c.sidecar.Token = func() (string, error) { return textfile.ReadSecret(tokenFile) }
	}
	return c, nil
}

// NewEmbeddedClient returns a client for a sidecar in this process.
func NewEmbeddedClient(address, token string) *Client {
	c := clientOf(transport.Endpoint{URL: "http://" + address, Host: address})
	c.sidecar.Token = func() (string, error) { return token, nil }
	return c
}

// URL returns the sidecar's URL.
func (c *Client) URL() string { return c.sidecar.URL }

// Token returns the current API token, which is empty if none is configured.
func (c *Client) Token() (string, error) {
	if c.sidecar.Token == nil {
		return "", nil
	}
	return c.sidecar.Token()
}

// Close closes idle connections. It does not release any lock.
func (c *Client) Close() { c.sidecar.Calls.CloseIdleConnections() }

func clientOf(target transport.Endpoint) *Client {
	// A child process can inherit a stream's connection, so no other request may use it.
	streams := target.NewTransport()
	streams.DisableKeepAlives = true
	return &Client{transport.Sidecar{Endpoint: target, Calls: target.NewTransport(), Streams: streams, NewError: newProblem}}
}
