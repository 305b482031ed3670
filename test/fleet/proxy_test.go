package fleet

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/retry"
)

// httpFaults are the faults of the stores that use HTTP/2: etcd and Kubernetes.
type httpFaults struct {
	isWatch func(*http.Request) bool

	delay          atomic.Int64
	refusesWatches atomic.Bool
	refusedWatch   atomic.Bool
}

func (f *httpFaults) slowDown(delay time.Duration) { f.delay.Store(int64(delay)) }

func (f *httpFaults) refuseWatches() (refused func() bool) {
	f.refusesWatches.Store(true)
	return f.refusedWatch.Load
}

func (f *httpFaults) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.refusesWatches.Load() && f.isWatch(r) {
			f.refusedWatch.Store(true)
			refuse(w, r)
		} else if retry.Sleep(r.Context(), time.Duration(f.delay.Load())) {
			next.ServeHTTP(w, r)
		}
	})
}

// refuse responds like an overloaded server.
func refuse(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Content-Type") == "application/grpc" {
		const resourceExhausted = "8"
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Grpc-Status", resourceExhausted)
		w.Header().Set("Grpc-Message", "etcdserver: too many requests")
		return
	}
	w.Header().Set("Retry-After", "30")
	http.Error(w, "Too many requests, please try again later.", http.StatusTooManyRequests)
}

type middleware func(http.Handler) http.Handler

var quiet = log.New(io.Discard, "", 0) // scenarios cause errors on purpose

// startGRPCProxy returns the address of a proxy for a gRPC server without TLS.
func startGRPCProxy(t *testing.T, addr string, wrap middleware) string {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)

	forward := newForwarder(t, "http://"+addr, &http.Transport{Protocols: &protocols})
	forward.ModifyResponse = moveStatusToTrailer
	server := &http.Server{Handler: wrap(forward), Protocols: &protocols, ErrorLog: quiet}
	return serve(t, server, server.Serve)
}

// moveStatusToTrailer repairs a response without a body. gRPC accepts a status in the header
// only if that ends the stream, but the proxy flushes the header first.
func moveStatusToTrailer(response *http.Response) error {
	if response.Header.Get("Grpc-Status") == "" {
		return nil
	}

	response.Trailer = make(http.Header)
	for _, name := range []string{"Grpc-Status", "Grpc-Message"} {
		response.Trailer.Set(name, response.Header.Get(name))
		response.Header.Del(name)
	}
	return nil
}

// startTLSProxy returns the address of a proxy for an HTTPS server.
func startTLSProxy(t *testing.T, target string, upstream *tls.Config, certificate tls.Certificate, wrap middleware) string {
	server := &http.Server{
		Handler:   wrap(newForwarder(t, target, &http.Transport{TLSClientConfig: upstream.Clone(), ForceAttemptHTTP2: true})),
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{certificate}},
		ErrorLog:  quiet,
	}
	return serve(t, server, func(l net.Listener) error { return server.ServeTLS(l, "", "") })
}

func newForwarder(t *testing.T, target string, transport *http.Transport) *httputil.ReverseProxy {
	targetURL, err := url.Parse(target)
	check(t, err)
	t.Cleanup(transport.CloseIdleConnections)

	return &httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(targetURL) },
		Transport:     transport,
		FlushInterval: -1,
		ErrorLog:      quiet,
	}
}

func serve(t *testing.T, server *http.Server, run func(net.Listener) error) (addr string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = server.Close() })

	go func() { _ = run(listener) }() // until it is closed
	return listener.Addr().String()
}
