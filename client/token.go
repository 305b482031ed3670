package client

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
)

// tokenFile is a file with the API token.
type tokenFile struct {
	path   string
	latest atomic.Pointer[string]
}

// read returns the current token, or the previous one if no file descriptor is free.
func (f *tokenFile) read() (string, error) {
	token, err := readToken(f.path)
	if err == nil {
		f.latest.Store(&token)
	}

	exhausted := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	if latest := f.latest.Load(); exhausted && latest != nil {
		return *latest, nil
	}
	return token, err
}

// readToken accepts the same files as the sidecar. Its errors never include the content.
func readToken(path string) (string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}

	token := strings.TrimRight(string(content), "\r\n")
	if token == "" {
		return "", fmt.Errorf("%s is empty", path)
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s must contain one line of printable ASCII, without spaces or a byte order mark", path)
	}
	return token, nil
}
