package kubetest

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync"
	"testing"
	"time"
)

// Proxy forwards requests to the server, counts them, and injects faults. It has the
// server's certificate. Its methods are safe for concurrent use.
type Proxy struct {
	URL string

	mu         sync.Mutex
	requests   int
	rejected   int
	skew       time.Duration
	share      float64 // of the requests that are rejected
	owed       float64 // the next request is rejected when this reaches 1
	retryAfter time.Duration
}

// NewProxy starts a proxy, which stops when the test ends.
func (s *Server) NewProxy(t testing.TB) *Proxy {
	p := new(Proxy)
	quiet := log.New(io.Discard, "", 0)
	forward := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "https"
			r.Out.URL.Host = s.addr()
		},
		Transport:      s.transport,
		FlushInterval:  -1,
		ModifyResponse: p.skewDate,
		ErrorLog:       quiet,
	}

	server := httptest.NewUnstartedServer(p.throttled(forward))
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{Certificates: []tls.Certificate{s.certificate}}
	server.Config.ErrorLog = quiet
	server.StartTLS()
	t.Cleanup(func() {
		_ = server.Config.Close() // ends the watches, for which Close would wait
		server.Close()
	})

	p.URL = server.URL
	return p
}

// Requests returns the number of requests so far, including rejected ones.
func (p *Proxy) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests
}

// Rejected returns the number of requests that got a 429 so far.
func (p *Proxy) Rejected() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rejected
}

// SkewDate adds an offset to the Date header, as if the server's clock were wrong.
func (p *Proxy) SkewDate(offset time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skew = offset
}

// Throttle rejects a share of the requests, from 0 to 1, with 429 and Retry-After.
func (p *Proxy) Throttle(share float64, retryAfter time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.share = share
	p.retryAfter = retryAfter
}

func (p *Proxy) skewDate(response *http.Response) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	date, err := http.ParseTime(response.Header.Get("Date"))
	response.Header.Set("Date", date.Add(p.skew).Format(http.TimeFormat))
	return err
}

func (p *Proxy) throttled(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		retryAfter, admitted := p.admit()
		if admitted {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Retry-After", fmt.Sprintf("%.0f", retryAfter.Seconds()))
		http.Error(w, "Too many requests, please try again later.", http.StatusTooManyRequests)
	})
}

func (p *Proxy) admit() (retryAfter time.Duration, admitted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.requests++
	p.owed += p.share
	if p.owed < 1 {
		return 0, true
	}
	p.owed--
	p.rejected++
	return p.retryAfter, false
}
