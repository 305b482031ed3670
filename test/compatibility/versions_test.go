package compatibility

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// version is a source tree of locksidecar and the binary built from it.
type version struct {
	name   string
	number int    // counts the releases
	commit string // empty for the working tree
	binary string // empty until it is built
}

func git(args ...string) error {
	// safe.directory lets git read a checkout that another user owns.
	options := []string{"-C", sidecartest.Root, "-c", "safe.directory=" + sidecartest.Root}
	if out, err := exec.Command("git", append(options, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("git %s: %w: %s", args[0], err, out)
	}
	return nil
}

func (v *version) sourceDir() string {
	if v.commit == "" {
		return sidecartest.Root
	}
	return filepath.Join(sidecartest.Root, "bin", "test", v.commit)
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

	if err := git("cat-file", "-e", v.commit+"^{commit}"); err != nil {
		t.Fatalf("commit %s is not available; use a full clone or run git fetch --unshallow: %v", v.commit, err)
	}
	if err := v.extractSource(); err != nil {
		t.Fatal(err)
	}

	var err error
	if v.binary, err = sidecartest.Build(v.sourceDir(), v.name); err != nil {
		t.Fatal(err)
	}
}

// extractSource creates the source directory if it does not exist. It renames
// the directory into place, so an interrupted run leaves no incomplete tree.
func (v *version) extractSource() error {
	if _, err := os.Stat(v.sourceDir()); err == nil {
		return nil
	}

	partial := v.sourceDir() + ".part"
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return err
	}

	archive := v.sourceDir() + ".tar"
	defer os.Remove(archive)
	if err := git("archive", "-o", archive, v.commit); err != nil {
		return err
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", partial).CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w: %s", err, out)
	}
	return os.Rename(partial, v.sourceDir())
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
