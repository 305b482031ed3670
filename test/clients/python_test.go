package clients

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestPython runs the Python client's own tests, each file with its own sidecar.
func TestPython(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(sidecartest.Root, "clients/python")
	files, err := filepath.Glob(filepath.Join(dir, "tests/test_*.py"))
	if err != nil || len(files) == 0 {
		t.Fatalf("test files = %v, %v; want at least one", files, err)
	}

	for _, file := range files {
		module := strings.TrimSuffix(filepath.Base(file), ".py")
		t.Run(module, func(t *testing.T) {
			t.Parallel()
			s := startSidecar(t, "MAX_WAIT=1s")
			cmd := sidecartest.Command(t, "/usr/bin/python3", []string{"URL=" + s.URL}, "-B", "-m", "unittest", module)
			cmd.Env = append(cmd.Env, "PYTHONPATH="+filepath.Join(dir, "src")+":"+filepath.Dir(file))
			runSuite(t, cmd).WantExit(0, "\nOK\n")
		})
	}
}
