package clients

import (
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestPython runs the Python client's own tests.
func TestPython(t *testing.T) {
	t.Parallel()
	s := startSidecar(t, "MAX_WAIT=1s")
	dir := filepath.Join(sidecartest.Root, "clients/python")
	cmd := sidecartest.Command(t, "/usr/bin/python3", []string{"URL=" + s.URL},
		"-B", "-m", "unittest", "discover", "--start-directory", filepath.Join(dir, "tests"))
	cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "src"))
	sidecartest.Launch(t, cmd).WantExit(0, "\nOK\n")
}
