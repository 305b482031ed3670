package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/cli"
)

func TestFetchAllPages(t *testing.T) {
	const first = `{"complete":true,"locks":[{"key":"c"}],"next_cursor":"2"}`
	const last = `{"complete":true,"locks":[{"key":"a"},{"key":"c"}]}`
	const progress = "scanning the store: page 1, locks found: 1" + clearLine
	type outcome struct {
		keys, progress string
		complete       bool
	}
	tests := map[string]struct {
		pages map[string]string // by cursor; any other is rejected
		want  outcome
	}{
		"duplicates":    {map[string]string{"start": first, "2": last}, outcome{"ac", progress, true}},
		"failover":      {map[string]string{"start": first}, outcome{"c", progress, false}},
		"version 0.2.0": {map[string]string{"": last}, outcome{"ac", "", true}},
	}

	for name, test := range tests {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			page, ok := test.pages[r.FormValue("cursor")]
			if !ok {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusBadRequest)
				page = `{"code":"invalid_parameter"}`
			}
			_, _ = io.WriteString(w, page)
		}))
		t.Cleanup(server.Close)
		sidecar, err := cli.NewClient(server.URL, "")
		if err != nil {
			t.Fatal(err)
		}

		var shown strings.Builder
		list, err := fetchAllPages(t.Context(), sidecar, &shown)
		got := outcome{progress: shown.String(), complete: list.Complete}
		for _, lock := range list.Locks {
			got.keys += string(lock.Key)
		}
		if err != nil || got != test.want {
			t.Errorf("%s: got %#v, %v; want %#v", name, got, err, test.want)
		}
	}
}
