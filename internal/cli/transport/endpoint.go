// Code generated from client/internal/transport/endpoint.go by make generate. DO NOT EDIT.

// Package transport is what the Go client and the commands share: how to send a request to a
// sidecar, what its errors mean, and how long to rely on its grants.
//
// The commands cannot import the client's module, so make generate copies this package. It
// may therefore import only the standard library.
package transport

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	// DialTimeout limits the attempt to connect.
	DialTimeout = 2 * time.Second

	// IdleTimeout is shorter than the sidecar's, which is 3 minutes.
	IdleTimeout = time.Minute
)

// errInvalidURL does not quote the URL, which may contain a password.
var errInvalidURL = errors.New("invalid sidecar URL: use http://host:port or unix:///path (HTTPS is not supported)")

// Endpoint is a parsed sidecar URL.
type Endpoint struct {
	URL    string // for messages
	Host   string // for the Host header
	Socket string // the path of a Unix socket; empty for TCP
}

// ParseEndpoint accepts http://host:port and unix:///path.
func ParseEndpoint(rawURL string) (Endpoint, error) {
	u, err := url.Parse(rawURL)
	if err != nil || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return Endpoint{}, errInvalidURL
	}

	switch {
	case u.Scheme == "http" && u.Hostname() != "" && strings.Trim(u.Path, "/") == "":
		return Endpoint{URL: "http://" + u.Host, Host: u.Host}, nil
	case u.Scheme == "unix" && u.Host == "" && strings.HasPrefix(u.Path, "/") && !strings.HasSuffix(u.Path, "/"):
		return Endpoint{URL: "unix://" + u.Path, Host: "localhost", Socket: u.Path}, nil
	default:
		return Endpoint{}, errInvalidURL
	}
}

// NewTransport returns a transport that neither uses a proxy nor follows redirects: both
// would expose the token.
func (e Endpoint) NewTransport() *http.Transport {
	return &http.Transport{DialContext: e.Dial, IdleConnTimeout: IdleTimeout, DisableCompression: true}
}

// Dial connects to the Unix socket, if there is one, and otherwise to the address.
func (e Endpoint) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: DialTimeout}
	if e.Socket != "" {
		return dialer.DialContext(ctx, "unix", e.Socket)
	}
	return dialer.DialContext(ctx, network, address)
}
