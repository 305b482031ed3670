package fencing

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// Object is a version of an object in a store with conditional writes. The token
// is part of the content, because an ETag can be a hash of the content alone.
type Object struct {
	Data  string `json:"data"`
	Fence int64  `json:"fence"`
	ETag  string `json:"-"` // empty if the object does not exist
}

// ReadObject reads an object and writes it back with the caller's token. That
// changes the ETag, so an earlier holder's write fails. ReadObject returns
// ErrStale if a later holder has read the object.
func ReadObject(ctx context.Context, url string, fence int64) (Object, error) {
	for {
		current, err := getObject(ctx, url)
		if err != nil {
			return Object{}, err
		}
		if current.Fence > fence {
			return Object{}, ErrStale
		}

		current.Fence = fence
		stamped, err := WriteObject(ctx, url, current, current.Data)
		if !errors.Is(err, ErrStale) {
			return stamped, err
		}
		// Another holder wrote first. Its token decides who may continue.
	}
}

// WriteObject replaces the caller's previous version. It returns ErrStale if
// another holder has replaced that version.
func WriteObject(ctx context.Context, url string, previous Object, data string) (Object, error) {
	next := Object{Data: data, Fence: previous.Fence}
	body, err := json.Marshal(next)
	if err != nil {
		return Object{}, err
	}

	r, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return Object{}, err
	}
	if previous.ETag == "" {
		r.Header.Set("If-None-Match", "*")
	} else {
		r.Header.Set("If-Match", previous.ETag)
	}

	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return Object{}, err
	}
	defer response.Body.Close()

	switch response.StatusCode {
	case http.StatusOK:
		next.ETag = response.Header.Get("ETag")
		return next, nil
	case http.StatusPreconditionFailed:
		return Object{}, ErrStale
	}
	return Object{}, fmt.Errorf("write: %s", response.Status)
}

func getObject(ctx context.Context, url string) (Object, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return Object{}, err
	}

	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return Object{}, err
	}
	defer response.Body.Close()

	switch response.StatusCode {
	case http.StatusNotFound:
		return Object{}, nil
	case http.StatusOK:
		object := Object{ETag: response.Header.Get("ETag")}
		err := json.NewDecoder(response.Body).Decode(&object)
		return object, err
	}
	return Object{}, fmt.Errorf("read: %s", response.Status)
}
