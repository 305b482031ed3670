package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretFromAnyEditor(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	read := func(content string) (string, error) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return ReadSecret(path)
	}

	for _, content := range []string{"é1", "é1\n\n", "\ufeffé1\r\n", "\xff\xfe\xe9\x001\x00\r\x00\n\x00", "\xfe\xff\x00\xe9\x001"} {
		if got, err := read(content); got != "é1" || err != nil {
			t.Errorf("secret in %q = %q, %v; want é1", content, got, err)
		}
	}
	for _, content := range []string{" \n", "hunter2\nb", "hunter2\x00b\x00"} {
		_, err := read(content)
		if err == nil || !strings.Contains(err.Error(), path) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("error for %q = %v, want one with the path and without the content", content, err)
		}
	}
}
