// Package textfile reads small files as people save them.
package textfile

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var trailingBlankLines = regexp.MustCompile(`[\r\n]\s*$`)

// MaxSize is the limit for any file except a bundle of CA certificates.
const MaxSize = 1 << 20

// ReadBytes returns a file's content, unless it exceeds limit, which is a multiple of 1 MiB.
func ReadBytes(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	content, err := io.ReadAll(io.LimitReader(file, int64(limit)+1))
	if len(content) > limit {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, limit>>20)
	}
	return content, err
}

// Read is [ReadBytes] for text. A byte order mark selects UTF-8 or UTF-16, which
// Windows editors and PowerShell write. Without one, the bytes are unchanged.
func Read(path string, limit int) (string, error) {
	content, err := ReadBytes(path, limit)
	if err != nil {
		return "", err
	}

	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), content)
	return string(text), err
}

// ReadSecret returns a file's only line. Errors never include the content.
func ReadSecret(path string) (string, error) {
	text, err := Read(path, MaxSize)
	if err != nil {
		return "", err
	}

	text = trailingBlankLines.ReplaceAllString(text, "")
	switch {
	case strings.Contains(text, "\x00"):
		return "", fmt.Errorf("%s contains NUL bytes (UTF-16 without a byte order mark?); save it as UTF-8", path)
	case strings.TrimSpace(text) == "":
		return "", fmt.Errorf("%s is empty", path)
	case strings.ContainsAny(text, "\r\n"):
		return "", fmt.Errorf("%s has several lines; it must contain only the secret", path)
	}
	return text, nil
}
