package kubetest

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"
)

// Object is the JSON form of a Kubernetes object, or of a part of one.
type Object = map[string]any

// StatusError is a response that reports a failure.
type StatusError struct {
	Code int
	Body string
}

func (e *StatusError) Error() string { return fmt.Sprintf("status %d: %s", e.Code, e.Body) }

// Do sends a request as the cluster's administrator, and decodes the response into out
// unless that is nil. A PATCH is a merge patch. It is safe for concurrent use.
func (s *Server) Do(method, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	request, err := s.newRequest(ctx, method, path, in)
	if err != nil {
		return err
	}
	response, err := s.transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return &StatusError{Code: response.StatusCode, Body: string(body)}
	case out == nil:
		return nil
	}
	return json.Unmarshal(body, out)
}

// Must is like Do, but fails the test after an error.
func (s *Server) Must(t testing.TB, method, path string, in, out any) {
	t.Helper()
	if err := s.Do(method, path, in, out); err != nil {
		t.Fatalf("%s %s: %v", method, path, err)
	}
}

func (s *Server) newRequest(ctx context.Context, method, path string, in any) (*http.Request, error) {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, s.URL+path, &body)
	if err != nil {
		return nil, err
	}

	request.Header.Set("Authorization", "Bearer "+s.adminToken)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	return request, nil
}

// Kubeconfig returns the administrator's configuration for kubectl and Helm.
func (s *Server) Kubeconfig(namespace string) string {
	return fmt.Sprintf(`current-context: test
contexts: [{name: test, context: {cluster: test, user: admin, namespace: %q}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority-data: %q}}]
users: [{name: admin, user: {token: %q}}]
`, namespace, s.URL, base64.StdEncoding.EncodeToString(s.ca.CertPEM), s.adminToken)
}
