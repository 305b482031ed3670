package clients

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func errorTypes(t *trial) {
	s, d := t.start()
	s.acquire("k", "")
	d.start("lock", "key=k").want("error", "kind=held", "code=held")
	d.start("lock", "key=k", "wait_ms=300").want("error", "kind=held", "code=wait_timeout")

	// A request that can never succeed is not retried.
	got := d.start("lock", "key=new", "ttl_ms=1", "wait_ms=forever").want("error", "kind=other", "code=invalid_ttl")
	var problem struct{ Detail string }
	s.decode(s.Must(http.StatusBadRequest, "POST", "/locks/new", "ttl=1ms"), &problem)
	if got.fields["detail"] != problem.Detail {
		t.Errorf("detail = %q, want the sidecar's %q", got.fields["detail"], problem.Detail)
	}

	s.Must(http.StatusNoContent, "POST", "/drain", "")
	d.start("lock", "key=new").want("error", "kind=unavailable", "code=draining")
}

func noSidecar(t *trial) {
	d := t.driver("http://" + freeAddress())
	d.start("lock", "key=k").want("error", "kind=unavailable")
	d.start("holders", "key=k").want("error", "kind=unavailable")
}

func ignoreProxy(t *trial) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy received %s %s", r.Method, r.URL)
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()

	host, port, _ := strings.Cut(proxy.Listener.Addr().String(), ":")
	env := []string{
		"NODE_USE_ENV_PROXY=1",
		"JAVA_TOOL_OPTIONS=-Dhttp.proxyHost=" + host + " -Dhttp.proxyPort=" + port + " -Dhttp.nonProxyHosts=",
	}
	for _, name := range []string{"http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"} {
		env = append(env, name+"="+proxy.URL)
	}

	// The sidecar listens on IPv4 only, although localhost may also resolve to ::1.
	s := startSidecar(t.T)
	d := t.driver(strings.Replace(s.URL, "127.0.0.1", "localhost", 1), env...)
	d.hold("key=k").leave()
	d.start("holders", "key=k").want("holders", "tokens=")
}

func keys(t *trial) {
	s, d := t.start()
	for _, key := range []string{
		"orders/42", "a b", " a ", "a+b", "100%", "%2F", "%2e%2e", "a?b=c&d", "#a", "{a}", "a@b", `a\b`, `"a'`, "a;b,c",
		"/a", "a/", "a//b", "../a", "a/./b", "...", "é", "e\u0301", "日本語", "🔒", "a\u2028b",
		strings.Repeat("é", 256),
	} {
		a := d.hold("key=" + key)
		if got := s.wantHeld(key, a.token).Key; got != key {
			t.Errorf("the locked key is %q, want %q", got, key)
		}
		d.start("holders", "key="+key).want("holders", tokensOf(a.token))
		a.leave()
		s.wantFree(key)
	}

	// None of these may turn into another key or route.
	for _, key := range []string{"", ".", "..", "a\r\nb", strings.Repeat("k", 513)} {
		d.start("lock", "key="+key).want("error", "kind=other")
	}
}

func apiToken(t *trial) {
	write := func(path, content string) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const token = "the-right-api-token-0123456789"
	serverFile := filepath.Join(t.TempDir(), "token")
	clientFile := filepath.Join(t.TempDir(), "token")
	write(serverFile, token)
	write(clientFile, "the-wrong-api-token-0123456789")
	s := startSidecar(t.T, "API_TOKEN_FILE="+serverFile)
	d := t.driver(s.URL, "LOCKSIDECAR_API_TOKEN_FILE="+clientFile)

	d.start("lock", "key=k", "wait_ms=forever").want("error", "kind=unavailable", "code=unauthorized")

	// The file is read again, so the token can be rotated.
	for _, content := range []string{token, token + "\n", token + "\r", token + "\r\n", token + "\r\n\n\r\n"} {
		write(clientFile, content)
		d.hold("key=k").leave()
		d.start("holders", "key=k").want("holders", "tokens=")
	}

	// The client refuses the same files as the sidecar, without a request or a retry.
	for name, content := range map[string]string{
		"no token":          "\n",
		"a byte order mark": "\ufeff" + token,
		"UTF-16":            "\xff\xfe" + strings.Join(strings.Split(token, ""), "\x00") + "\x00",
		"a second line":     token + "\r\nX-Other:header",
		"a space":           token + " \n",
		"another alphabet":  token + "é",
	} {
		write(clientFile, content)
		got := d.start("lock", "key=k", "wait_ms=forever").want("error", "code=")
		cause := "ASCII"
		if name == "no token" && t.language == "go" {
			cause = "is empty"
		}
		verify.Contains(t, "the error for a file with "+name, got.fields["message"], cause)
	}
	if output := d.Stdout.String() + d.Stderr.String(); strings.Contains(output, "api-token-0123456789") {
		t.Error("the driver's output contains an API token")
	}
}

func unixSocket(t *trial) {
	dir, err := os.MkdirTemp("", "socket") // the path of t.TempDir may be too long
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

	url := "unix://" + filepath.Join(dir, "api")
	s := startSidecar(t.T, "LISTEN=127.0.0.1:0,"+url)
	d := t.driver(url)
	a := d.hold("key=k", longTTL)
	s.wantHeld("k", a.token)
	a.leave()

	d.hold("key=k", longTTL)
	d.Kill()
	s.awaitFree("k")
}

func foreignGrant(t *trial) {
	s := startSidecar(t.T)
	for key, change := range map[string]func(*url.URL){
		"other": func(u *url.URL) { u.Path = "/locks/other" },
		"k":     func(u *url.URL) { u.RawQuery = strings.Replace(u.RawQuery, "owner=", "owner=other", 1) },
	} {
		d := t.driver(s.proxy(changeRequests(change)))
		d.start("lock", "key=k", longTTL).want("error", "kind=unavailable")
		s.awaitFree(key)
	}
}
