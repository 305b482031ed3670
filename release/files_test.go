package main

import (
	"os"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// treeWithBuildOutput has two pages of its own, and files that builds and the guides create.
func treeWithBuildOutput(t *testing.T) user {
	u := copyOf(t, ".gitignore", "tools/files")
	u.run("sh", "-ec", `
		for file in 'a page.md' lib/bin/page.md bin/a.md vendor/a.md test/vendor/a.md venv/a.md \
			node_modules/a.md clients/python/a.egg-info/a.md lib/testdata/rapid/a.md lib/lib.test; do
			mkdir -p "$(dirname "$file")"
			touch "$file"
		done
		ln -s 'a page.md' link.md`)
	return u
}

const ownFiles = ".gitignore\na page.md\nlib/bin/page.md\ntools/files\n"

func TestFilesOfAnArchive(t *testing.T) {
	u := treeWithBuildOutput(t)
	verify.Equal(t, "files", u.run("tools/files"), ownFiles)
	verify.Equal(t, "pages", u.run("tools/files", "*.md", "lib/*"), "a page.md\nlib/bin/page.md\n")

	outer := copyOf(t)
	outer.run("git", "init", "--quiet")
	outer.run("cp", "-R", u.dir, "archive")
	verify.Equal(t, "files inside another repository", outer.run("sh", "-c", "cd archive && tools/files"), ownFiles)
}

func TestFilesOfACheckout(t *testing.T) {
	u := treeWithBuildOutput(t)
	u.run("sh", "-ec", `
		git init
		touch deleted.md
		git add --all
		git commit --message=First
		git worktree add nested
		rm deleted.md nested/deleted.md
		touch note.md nested/note.md`)

	verify.Equal(t, "files", u.run("tools/files"), ownFiles)
	verify.Equal(t, "files of a linked worktree", u.run("sh", "-c", "cd nested && tools/files"), ownFiles)

	if os.Geteuid() == 0 {
		u.run("chown", "-R", "65534", ".")
		verify.Equal(t, "files of another user's checkout", u.run("tools/files"), ownFiles)
	}
}
