package sidecartest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// SourceDir returns the directory into which [BuildCommit] extracts a commit.
func SourceDir(commit string) string { return filepath.Join(Root, "bin", "test", commit) }

// BuildCommit is like [Build], for a commit of the git history. Calls for one commit must not
// be concurrent.
func BuildCommit(commit, name string) (path string, err error) {
	if err := git("cat-file", "-e", commit+"^{commit}"); err != nil {
		return "", fmt.Errorf("commit %s is not available; use a full clone or run git fetch --unshallow: %w", commit, err)
	}
	if err := extractSource(commit); err != nil {
		return "", err
	}
	return Build(SourceDir(commit), name)
}

// extractSource creates the source directory if it does not exist. It renames
// the directory into place, so an interrupted run leaves no incomplete tree.
func extractSource(commit string) error {
	dir := SourceDir(commit)
	if _, err := os.Stat(dir); err == nil {
		return nil
	}

	partial := dir + ".part"
	if err := os.MkdirAll(partial, 0o755); err != nil {
		return err
	}

	archive := dir + ".tar"
	defer os.Remove(archive)
	if err := git("archive", "-o", archive, commit); err != nil {
		return err
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", partial).CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w: %s", err, out)
	}
	return os.Rename(partial, dir)
}

func git(args ...string) error {
	// safe.directory lets git read a checkout that another user owns.
	options := []string{"-C", Root, "-c", "safe.directory=" + Root}
	if out, err := exec.Command("git", append(options, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("git %s: %w: %s", args[0], err, out)
	}
	return nil
}
