package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var (
	repository = strings.TrimPrefix(module, "github.com/")
	imagePath  = strings.ToLower(repository)
)

// rehearsal is what a release is published to: a registry, a bare git repository, and
// a directory in place of GitHub's releases.
type rehearsal struct {
	tag        string
	registry   *localRegistry
	remote     string
	releaseDir string // see testdata/bin/gh
}

// startRehearsal commits the working tree to a new remote, and tags it as the owner would.
func startRehearsal(t *testing.T, tag string) rehearsal {
	r := rehearsal{tag: tag, registry: startRegistry(t), remote: t.TempDir(), releaseDir: t.TempDir()}
	r.user(t, "..").run("sh", "-ec", `
		git -c safe.directory='*' bundle create --quiet "$1/source.bundle" HEAD
		git init --quiet --bare --initial-branch=main "$1"
		export GIT_DIR="$1" GIT_WORK_TREE="$PWD"
		git fetch --quiet --update-head-ok "$1/source.bundle" HEAD:refs/heads/main
		git read-tree main
		git add --all
		git commit --quiet --allow-empty --message='Add the working tree'
		git tag --annotate --message="$2" "$2"
		git tag "client/$2"`, "sh", r.remote, tag)
	return r
}

// user trusts the registry, and has no credentials and no settings for git.
func (r rehearsal) user(t *testing.T, dir string) user {
	home := t.TempDir()
	return user{T: t, dir: dir, env: append(environment(),
		"SSL_CERT_FILE="+r.registry.caFile,
		"DOCKER_CONFIG="+home, "HELM_CONFIG_HOME="+home, "HELM_CACHE_HOME="+home, "REGISTRY_AUTH_FILE="+home+"/auth.json",
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_AUTHOR_NAME=Owner", "GIT_COMMITTER_NAME=Owner", "EMAIL=owner@example.com",
		"MAKEFLAGS=",
	)}
}

func (r rehearsal) git(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(r.user(t, r.remote).run("git", args...))
}

// build does what the job release does before it publishes, and returns the clone.
func (r rehearsal) build(t *testing.T) (clone string) {
	clone = t.TempDir()
	u := r.user(t, clone)
	u.run("git", "clone", "--quiet", "--branch", r.tag, r.remote, ".")
	u.run("make", "release")
	return clone
}

// publish runs tools/publish with the variables of the job release, and then with overrides.
func (r rehearsal) publish(t *testing.T, clone string, overrides ...string) (output string, err error) {
	cmd := exec.CommandContext(t.Context(), "tools/publish", "dist", r.registry.host)
	cmd.Dir = clone
	cmd.Env = slices.Concat(r.user(t, clone).env, []string{
		"GITHUB_REPOSITORY=" + repository, "GITHUB_REF_NAME=" + r.tag, "GITHUB_ACTOR=" + registryUser, "GITHUB_TOKEN=" + r.registry.password,
		"PATH=" + must(filepath.Abs("testdata/bin")) + ":" + os.Getenv("PATH"), "RELEASE_DIR=" + r.releaseDir,
	}, overrides)

	out, err := cmd.CombinedOutput()
	if strings.Contains(string(out), r.registry.password) {
		t.Errorf("the output has the token:\n%s", out)
	}
	return string(out), err
}

func (r rehearsal) mustPublish(t *testing.T, clone string) {
	t.Helper()
	if out, err := r.publish(t, clone); err != nil {
		t.Fatalf("tools/publish: %v\n%s", err, out)
	}
}

func (r rehearsal) wantFailure(t *testing.T, clone, want string, overrides ...string) {
	t.Helper()
	if out, err := r.publish(t, clone, overrides...); err == nil || !strings.Contains(out, want) {
		t.Errorf("tools/publish: error = %v, want a failure with %q; output:\n%s", err, want, out)
	}
}

// state changes whenever something is published.
func (r rehearsal) state(t *testing.T) string {
	files := run(t, "find", r.releaseDir, "-type", "f", "-printf", "%P %T@\n")
	return fmt.Sprintf("%d writes to the registry\n%s\n%s", r.registry.changes.Load(), r.git(t, "show-ref"), files)
}

// wantUnchanged checks that an action publishes nothing.
func (r rehearsal) wantUnchanged(t *testing.T, action func()) {
	t.Helper()
	before := r.state(t)
	action()
	if after := r.state(t); after != before {
		t.Errorf("before tools/publish:\n%s\nafter it:\n%s\nwant no change", before, after)
	}
}

func (r rehearsal) testMistakesPublishNothing(t *testing.T, clone string) {
	refuses := func(want string, overrides ...string) {
		t.Helper()
		r.wantUnchanged(t, func() { r.wantFailure(t, clone, want, overrides...) })
	}

	refuses("need "+repository, "GITHUB_REPOSITORY=someone/fork")
	refuses("declares version", "GITHUB_REF_NAME=v99.0.0")
	refuses("invalid username/password", "GITHUB_TOKEN=wrong")

	tagObject := r.git(t, "rev-parse", r.tag)
	r.git(t, "tag", "--force", r.tag, "main~")
	refuses("origin does not have this tag")

	u := r.user(t, clone)
	u.run("git", "commit", "--quiet", "--allow-empty", "--message=Move the tag")
	u.run("git", "push", "--quiet", "--force", "origin", "HEAD:refs/tags/"+r.tag, "HEAD:refs/tags/client/"+r.tag)
	refuses("were not built from the commit")
	u.run("git", "reset", "--quiet", "HEAD~")
	r.git(t, "update-ref", "refs/tags/"+r.tag, tagObject)
	r.git(t, "tag", "--force", "client/"+r.tag, "main")

	u.run("mv", "dist/locksidecar-linux-arm64", "dist/moved")
	refuses("do not match SHA256SUMS")
	u.run("mv", "dist/moved", "dist/locksidecar-linux-arm64")
}

// testBrokenSteps breaks each step in turn, so that each run continues a partial one.
func (r rehearsal) testBrokenSteps(t *testing.T, clone string) {
	inRegistry := func(path string) func(*testing.T) {
		return func(t *testing.T) { r.registry.breakWrites(t, path) }
	}
	withFile := func(dir, name, content string) func(*testing.T) {
		return func(t *testing.T) {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = os.Remove(path) }) // otherwise the next run fails
		}
	}

	for _, step := range []struct {
		name    string
		breakIt func(*testing.T)
		want    string
	}{
		{"list the releases", withFile(r.releaseDir, "fail-api", ""), "api is broken"},
		{"push the image", inRegistry(imagePath + "/manifests/" + r.tag[1:]), "the registry is broken"},
		{"push the charts", inRegistry("/charts/locksidecar-lib/"), "the registry is broken"},
		{"create the draft", withFile(r.releaseDir, "fail-create", ""), "create is broken"},
		{"upload the files", withFile(r.releaseDir, "fail-upload", ""), "upload is broken"},
		{"publish the draft", withFile(r.releaseDir, "fail-edit", ""), "edit is broken"},
	} {
		t.Run(step.name, func(t *testing.T) {
			step.breakIt(t)
			r.wantFailure(t, clone, step.want)
			if r.isPublic() {
				t.Error("the release is public, although a step has failed")
			}
		})
	}
}

func (r rehearsal) isPublic() bool {
	state, _ := os.ReadFile(filepath.Join(r.releaseDir, "state")) // missing until there is a draft
	return string(state) == r.tag+" draft=false\n"
}
