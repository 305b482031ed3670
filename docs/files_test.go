package docs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"strings"
	"sync"
	"testing"
)

// listFiles returns the project's own files, as tools/files defines them.
func listFiles(t *testing.T) []string {
	t.Helper()
	files, err := projectFiles()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var projectFiles = sync.OnceValues(func() ([]string, error) {
	cmd := exec.Command("tools/files")
	cmd.Dir = ".."
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("tools/files: %w", err)
	}

	// Go's test cache does not see what the script reads. It would reuse a result after a file is added.
	files := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	return files, errors.Join(dependOnDirectories(files), dependOnWorktreeIndex())
})

// dependOnDirectories opens each directory above the files. The test cache records the size and time
// of its entries. These include .git, whose time changes when git replaces its index.
func dependOnDirectories(files []string) error {
	opened := make(map[string]bool)
	for _, file := range files {
		for dir := path.Dir(file); !opened[dir]; dir = path.Dir(dir) {
			opened[dir] = true
			if _, err := fs.ReadDir(repository, dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// dependOnWorktreeIndex covers a linked worktree, where .git is a file that names the directory with
// the index. The test cache ignores files outside the module, but it records the time of each
// directory that a test enters.
func dependOnWorktreeIndex() error {
	link, err := fs.ReadFile(repository, ".git")
	if err != nil {
		return nil // .git is a directory, or this is an archive
	}
	gitDir := strings.TrimSpace(strings.TrimPrefix(string(link), "gitdir:"))
	if !path.IsAbs(gitDir) {
		gitDir = "../" + gitDir
	}

	start, err := os.Getwd()
	if err != nil {
		return err
	}
	return errors.Join(os.Chdir(gitDir), os.Chdir(start))
}
