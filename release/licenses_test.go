package main

import (
	"debug/buildinfo"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/release/oci"
)

func TestLicenses(t *testing.T) {
	text := run(t, "../tools/licenses")
	for what, pattern := range map[string]string{
		"our license":                 `= locksidecar =+\s+Apache License`,
		"the license of Go":           `standard library =+\s+Copyright .* The Go Authors`,
		"a module's license":          `go-redis/v9@[^/]+/LICENSE =+\s+Copyright`,
		"a module's notice":           `grpc@[^/]+/NOTICE`,
		"a license in a subdirectory": `client_golang@\S+/gddo/LICENSE`,
	} {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("tools/licenses omits %s: nothing matches %s", what, pattern)
		}
	}
}

func TestImageHasLicenses(t *testing.T) {
	files, _ := content(t, must(oci.Locksidecar("amd64", "main.go", "", "")))
	if want := "LICENSES.txt -rw-r--r--"; !slices.Contains(files, want) {
		t.Errorf("image files = %q, want %q among them", files, want)
	}
}

// testLicenses compares the file with the modules that the linker has recorded.
func (r release) testLicenses(t *testing.T) {
	text := string(must(os.ReadFile(r.file("LICENSES.txt"))))
	for _, binary := range []string{"locksidecar-linux-amd64", "locksidecar-linux-arm64"} {
		for _, dependency := range must(buildinfo.ReadFile(r.file(binary))).Deps {
			if !strings.Contains(text, dependency.Path+"@"+dependency.Version+"/") {
				t.Errorf("LICENSES.txt omits %s, which is in %s", dependency.Path, binary)
			}
		}
	}
}
