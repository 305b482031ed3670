package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCheckTag(t *testing.T) {
	tag := "v" + declaredVersion(t)
	checklist := regexp.MustCompile("`(git tag [^`]*)`").FindSubmatch(must(os.ReadFile("../contributing/development.md")))
	if checklist == nil {
		t.Fatal("contributing/development.md has no git tag command")
	}

	for name, tt := range map[string]struct{ mistake, wantError string }{
		"the checklist":      {},
		"another repository": {"GITHUB_REPOSITORY=someone/fork", "need " + repository},
		"another version":    {"GITHUB_REF_NAME=v99.0.0", "declares version"},
		"no client tag":      {"git push origin :refs/tags/client/" + tag, "the Go client has no tag"},
		"another client tag": {"git push --force origin HEAD~:refs/tags/client/" + tag, "release the next version"},
	} {
		t.Run(name, func(t *testing.T) {
			u := copyOf(t, "go.mod", "tools/check-tag", "tools/version", "clients/python/src/locksidecar/__init__.py")
			u.run("sh", "-ec", `
				git init --bare "$0"
				git init
				git remote add origin "$0"
				git commit --allow-empty --message=First
				git commit --allow-empty --message=Second`, t.TempDir())
			u.run("sh", "-ec", string(checklist[1]))

			cmd := exec.CommandContext(t.Context(), "sh", "-ec", tt.mistake+"\ntools/check-tag")
			cmd.Dir = u.dir
			cmd.Env = append(u.env, "GITHUB_REPOSITORY="+repository, "GITHUB_REF_NAME="+tag)
			out, err := cmd.CombinedOutput()
			if (err != nil) != (tt.wantError != "") || !strings.Contains(string(out), tt.wantError) {
				t.Errorf("error = %v, output = %q; want the error %q", err, out, tt.wantError)
			}
		})
	}
}

// copyOf returns a user in a new directory that has some of the repository's files.
func copyOf(t *testing.T, files ...string) user {
	t.Helper()
	u := user{T: t, dir: t.TempDir(), env: append(environment(),
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=Owner", "GIT_COMMITTER_NAME=Owner", "EMAIL=owner@example.com")}
	for _, name := range files {
		content, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}

		u.run("mkdir", "-p", filepath.Dir(name))
		u.writeFile(name, string(content))
		u.run("chmod", "+x", name)
	}
	return u
}
