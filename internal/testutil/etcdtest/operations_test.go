package etcdtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestMoveLeaderAfterAnUnplannedElection(t *testing.T) {
	members := Start(t, 3, "--unsafe-no-fsync")
	etcdctl, err := exec.LookPath(Tool("etcdctl"))
	verify.NoError(t, err)

	// This wrapper runs the first command twice, so the member is no longer the leader the second time.
	dir := t.TempDir()
	elected := filepath.Join(dir, "elected")
	wrapper := fmt.Sprintf("#!/bin/sh\n[ -e '%[1]s' ] || { '%[2]s' \"$@\" && touch '%[1]s'; }\nexec '%[2]s' \"$@\"\n", elected, etcdctl)
	verify.NoError(t, os.WriteFile(filepath.Join(dir, "etcdctl"), []byte(wrapper), 0o700))
	t.Setenv("LOCKSIDECAR_TEST_ETCD", filepath.Join(dir, "etcd"))

	MoveLeader(t, members)
	verify.Equal(t, "the wrapper has caused an election", exists(elected), true)
}
