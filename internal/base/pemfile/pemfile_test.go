package pemfile

import (
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func write(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file.pem")
	verify.NoError(t, os.WriteFile(file, []byte(content), 0o600))
	return file
}

func crlf(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }

func utf16(text string) string {
	var encoded []byte
	for _, r := range "\ufeff" + text {
		encoded = binary.LittleEndian.AppendUint16(encoded, uint16(r))
	}
	return string(encoded)
}

func TestFilesAsEditorsSaveThem(t *testing.T) {
	first := servertest.NewCA(t)
	second := servertest.NewCA(t)
	want := first.Pool()
	want.AppendCertsFromPEM(second.CertPEM)
	cert, key := first.Issue(t)

	for name, join := range map[string]func(a, b string) string{
		"plain":                     func(a, b string) string { return a + b },
		"in reverse order":          func(a, b string) string { return b + a },
		"CRLF":                      func(a, b string) string { return crlf(a + b) },
		"CRLF without the last LF":  func(a, b string) string { return strings.TrimSuffix(crlf(a+b), "\n") }, // from $(cat FILE)
		"CRLF converted twice":      func(a, b string) string { return crlf(crlf(a + b)) },
		"CR":                        func(a, b string) string { return strings.ReplaceAll(a+b, "\n", "\r") },
		"byte order mark":           func(a, b string) string { return "\ufeff" + a + b },
		"byte order mark per block": func(a, b string) string { return crlf("\ufeff" + a + "\ufeff" + b) },
		"UTF-16":                    func(a, b string) string { return utf16(crlf(a + b)) },
		"no final line break":       func(a, b string) string { return a + strings.TrimSpace(b) },
		"text between the blocks":   func(a, b string) string { return "subject=CN=a\n" + a + "\n# b\n" + b },
	} {
		pool, ignored, err := CertPool(write(t, join(string(first.CertPEM), string(second.CertPEM))))
		if err != nil || ignored != 0 || !pool.Equal(want) {
			t.Errorf("%s: CertPool ignored %d blocks, error = %v, want both CAs", name, ignored, err)
		}

		file := write(t, join(string(cert), string(key)))
		if _, err := KeyPair(file, file); err != nil {
			t.Errorf("%s: KeyPair error = %v, want nil", name, err)
		}
	}
}

// invalidForms damage or disable a block.
var invalidForms = map[string]func(block string) string{
	"after //":    func(block string) string { return "// " + block },
	"after NAME=": func(block string) string { return "CA=" + block },
	"in quotes":   func(block string) string { return `"` + strings.TrimSpace(block) + "\"\n" },
	"indented":    func(block string) string { return "  " + strings.ReplaceAll(block, "\n", "\n  ") + "\n" },
	"on one line": func(block string) string { return strings.ReplaceAll(block, "\n", `\n`) + "\n" },
	"truncated":   func(block string) string { return block[:100] + "\n" },
	"corrupt":     func(block string) string { return strings.Replace(block, "\nMI", "\nXX", 1) },
}

// The count causes a warning at startup.
func TestInvalidCAIsIgnoredAndCounted(t *testing.T) {
	ca := servertest.NewCA(t)
	valid := string(ca.CertPEM)
	other := string(servertest.NewCA(t).CertPEM)

	for name, damage := range invalidForms {
		for _, bundle := range []string{valid + damage(other), damage(other) + valid} {
			pool, ignored, err := CertPool(write(t, bundle))
			if err != nil || ignored != 1 || !pool.Equal(ca.Pool()) {
				t.Errorf("%s: CertPool ignored %d blocks, error = %v, want 1, and only the valid CA", name, ignored, err)
			}
		}
	}
}

func TestCommentedOutCAIsIgnoredSilently(t *testing.T) {
	ca := servertest.NewCA(t)
	retired := string(servertest.NewCA(t).CertPEM)

	for _, comment := range []string{"#" + retired, "# " + strings.ReplaceAll(retired, "\n", "\n# ") + "\n"} {
		pool, ignored, err := CertPool(write(t, comment+string(ca.CertPEM)))
		if err != nil || ignored != 0 || !pool.Equal(ca.Pool()) {
			t.Errorf("CertPool ignored %d blocks, error = %v, want 0, and only the current CA", ignored, err)
		}
	}
}

func TestUnusableFileIsNamed(t *testing.T) {
	cert, key := servertest.NewCA(t).Issue(t)
	certFile := write(t, string(cert))
	keyFile := write(t, string(key))

	check := func(name string, damage func(block string) string) {
		badCert := write(t, damage(string(cert)))
		badKey := write(t, damage(string(key)))
		wantNamed := func(what string, err error, file string) {
			if !strings.Contains(fmt.Sprint(err), file) {
				t.Errorf("%s, %s: error = %v, want one that names the file", what, name, err)
			}
		}

		_, _, err := CertPool(badCert)
		wantNamed("CA", err, badCert)
		_, err = KeyPair(badCert, keyFile)
		wantNamed("certificate", err, badCert)
		_, err = KeyPair(certFile, badKey)
		wantNamed("key", err, badKey)
	}

	for name, damage := range invalidForms {
		check(name, damage)
	}
	check("empty", func(string) string { return "" })
	check("commented out", func(block string) string { return "# " + block })
	check("DER", func(block string) string {
		decoded, _ := pem.Decode([]byte(block))
		return string(decoded.Bytes)
	})
}
