package fencing

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"sync"
)

// objectStore simulates one object in a store with conditional writes.
type objectStore struct {
	mu   sync.Mutex
	data []byte
	etag string // a hash of the data; empty until the object exists
}

func (s *objectStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client disconnected
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	match := r.Header.Get("If-Match")
	switch {
	case r.Method == http.MethodGet && s.etag == "":
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodGet:
		w.Header().Set("ETag", s.etag)
		_, _ = w.Write(s.data)
	case match != "" && match != s.etag, r.Header.Get("If-None-Match") == "*" && s.etag != "":
		w.WriteHeader(http.StatusPreconditionFailed)
	default:
		s.data = body
		s.etag = fmt.Sprintf(`"%x"`, sha256.Sum256(body))
		w.Header().Set("ETag", s.etag)
	}
}
