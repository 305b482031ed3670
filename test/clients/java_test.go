package clients

import (
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// TestJavaSpecifics covers what the driver protocol cannot express.
func TestJavaSpecifics(t *testing.T) {
	t.Parallel()
	s := startSidecar(t)
	command := prepareJava(t, filepath.Join(sidecartest.Root, "test/clients/drivers/java/Specifics.java"))
	sidecartest.Launch(t, sidecartest.Command(t, command[0], []string{"URL=" + s.URL}, command[1:]...)).WantExit(0)
}
