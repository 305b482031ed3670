package compatibility

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// version is a source tree of locksidecar and the binary built from it.
type version struct {
	name    string
	release sidecartest.Release // empty for the working tree
	binary  string              // empty until it is built
}

func (v *version) sourceDir() string {
	if v == current {
		return sidecartest.Root
	}
	return v.release.SourceDir()
}

// build builds the binary once. It must not be called from a parallel test.
func (v *version) build(t *testing.T) {
	t.Helper()
	if v.binary != "" {
		return
	}
	if v == current {
		v.binary = sidecartest.Binary(t)
		return
	}

	var err error
	if v.binary, err = v.release.Build(); err != nil {
		t.Fatal(err)
	}
}

// readFile returns a file of the version's source tree.
func (v *version) readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(v.sourceDir(), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// run runs a subcommand and returns its exit code and combined output.
func (v *version) run(t *testing.T, settings []string, args ...string) (code int, output string) {
	t.Helper()
	cmd := sidecartest.Command(t, v.binary, settings, args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		t.Fatalf("%s %v: %v", v.name, args, err)
	}
	return cmd.ProcessState.ExitCode(), string(out)
}

// mustRun is like run, but fails the test unless the exit code is 0.
func (v *version) mustRun(t *testing.T, settings []string, args ...string) (output string) {
	t.Helper()
	code, output := v.run(t, settings, args...)
	if code != 0 {
		t.Fatalf("%s: exit code of %q = %d, want 0: %s", v.name, args, code, output)
	}
	return output
}
