package clients

import (
	"bufio"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
)

// proxy starts a proxy to the sidecar, which setUp can make faulty, and returns its URL.
func (s sidecar) proxy(setUp func(*httputil.ReverseProxy)) string {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(s.URL, "http://")})
		},
		ErrorLog: log.New(io.Discard, "", 0),
	}
	setUp(proxy)

	server := httptest.NewServer(proxy)
	s.t.Cleanup(server.Close)
	return server.URL
}

// changeRequests makes a proxy change each request.
func changeRequests(change func(*url.URL)) func(*httputil.ReverseProxy) {
	return func(proxy *httputil.ReverseProxy) {
		forward := proxy.Rewrite
		proxy.Rewrite = func(r *httputil.ProxyRequest) {
			forward(r)
			change(r.Out.URL)
		}
	}
}

// dropRenewals makes a proxy pass on only the first event of each stream.
func dropRenewals(proxy *httputil.ReverseProxy) { keepFirstEvent(proxy, strings.NewReplacer()) }

func keepFirstEvent(proxy *httputil.ReverseProxy, changes *strings.Replacer) {
	filterStreams(proxy, func(out io.Writer, lines *bufio.Scanner) {
		for lines.Scan() {
			_, _ = changes.WriteString(out, lines.Text()+"\n")
			if lines.Text() == "" {
				out = io.Discard
			}
		}
	})
}

// filterStreams makes a proxy pass the stream of each grant through a function.
func filterStreams(proxy *httputil.ReverseProxy, filter func(out io.Writer, lines *bufio.Scanner)) {
	proxy.ModifyResponse = func(response *http.Response) error {
		if response.StatusCode != http.StatusCreated {
			return nil
		}

		body := response.Body
		reader, writer := io.Pipe()
		response.Body = reader
		go func() {
			defer writer.Close()
			defer body.Close()
			filter(writer, bufio.NewScanner(body))
		}()
		return nil
	}
}
