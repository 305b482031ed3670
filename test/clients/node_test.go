package clients

import (
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestNodeSpecifics covers what has no equivalent in the other languages.
func TestNodeSpecifics(t *testing.T) {
	t.Parallel()
	runNodeTests(t, "specifics.mjs")
}

func TestNodeWaysToStop(t *testing.T) {
	t.Parallel()
	runNodeTests(t, "stopping.mjs")
}

func runNodeTests(t *testing.T, name string) {
	s := startSidecar(t)
	script := filepath.Join(sidecartest.Root, "test/clients/drivers/node", name)
	runSuite(t, sidecartest.Command(t, "node", []string{"URL=" + s.URL}, script)).WantExit(0)
}
