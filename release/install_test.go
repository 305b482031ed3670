package main

import (
	"bufio"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/locksidecar/locksidecar"

// testInstall installs the binary and each client outside the checkout, and takes a lock with it.
func (r release) testInstall(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "locksidecar")
	run(t, "install", r.file("locksidecar-linux-"+runtime.GOARCH), binary)
	url := startSidecar(t, binary)

	for name, install := range map[string]func(user){
		"binary": func(u user) { r.useBinary(u, binary) },
		"go":     r.installGo,
		"python": r.installPython,
		"node":   r.installNode,
		"java":   r.installJava,
	} {
		t.Run(name, func(t *testing.T) {
			u := user{T: t, dir: t.TempDir(), env: append(environment(), "LOCKSIDECAR_URL="+url)}
			if err := os.CopyFS(u.dir, os.DirFS("testdata")); err != nil {
				t.Fatal(err)
			}
			install(u)
		})
	}
}

func (r release) useBinary(u user, binary string) {
	if got := u.run(binary, "version"); !strings.HasPrefix(got, "locksidecar "+r.tag+" ") {
		u.Errorf("locksidecar version printed %q, want %s", got, r.tag)
	}
	u.takeLock(binary, "exec", "installed", "--", "sh", "-c", "echo held $LOCK_FENCING_TOKEN")
}

func (r release) installGo(u user) {
	u.env = append(u.env, r.goEnvironment(u.T)...)
	u.env = append(u.env, "GOBIN="+u.dir)
	u.run("go", "install", module+"/cmd/locksidecar@latest")
	r.useBinary(u, filepath.Join(u.dir, "locksidecar"))

	r.addGoClient(u)
	r.addGoClientFromClone(u)
}

// addGoClient adds the client to an application, which must gain no other requirement.
func (r release) addGoClient(u user) {
	const before = "module example.com/app\n\ngo 1.27.0\n"
	u.writeFile("go.mod", before)
	u.run("go", "get", module+"/client@latest")
	if got, want := u.run("cat", "go.mod"), before+"\nrequire "+module+"/client "+r.tag; !strings.HasPrefix(got, want) || strings.Count(got, "\n") != 5 {
		u.Errorf("go.mod after go get:\n%s\nwant only one more requirement:\n%s", got, want)
	}

	u.run("go", "build", "-o", "app", ".")
	u.takeLock("./app")
}

// addGoClientFromClone follows docs/deploy/install.md.
func (r release) addGoClientFromClone(u user) {
	command := regexp.MustCompile("`(go mod edit [^`]*)`").FindSubmatch(must(os.ReadFile("../docs/deploy/install.md")))
	if command == nil {
		u.Fatal("docs/deploy/install.md has no go mod edit command")
	}

	u.env = append(slices.Clone(u.env), "GONOPROXY=none", "GOPROXY=off")
	u.writeFile("go.mod", "module example.com/app\n\ngo 1.27.0\n")
	u.run("sh", "-c", strings.ReplaceAll(string(command[1]), "CLONE", must(filepath.Abs(".."))))
	u.run("go", "mod", "tidy")
	u.takeLock("go", "run", ".")
}

// goEnvironment makes the go command fetch this module from the rehearsal's remote,
// and other modules from the module cache. It uses a cache of its own,
// so that the real one never has a release that was not published.
func (r release) goEnvironment(t *testing.T) []string {
	run(t, "go", "-C", "..", "mod", "download")

	return []string{
		"GIT_ALLOW_PROTOCOL=file",
		"GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url.file://" + r.remote + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,
		"GONOPROXY=" + module,
		"GOPROXY=file://" + strings.TrimSpace(run(t, "go", "env", "GOMODCACHE")) + "/cache/download",
		"GOSUMDB=off",
		"GOMODCACHE=" + t.TempDir(),

		// With the flags of make build, the release has already compiled the dependencies.
		"CGO_ENABLED=0",
		"GOFLAGS=-modcacherw -trimpath -gcflags=all=-dwarf=false -tags=grpcnotrace",
	}
}

func (r release) installPython(u user) {
	u.run("/usr/bin/python3", "-m", "venv", "--system-site-packages", "venv") // for Debian's wheel package
	for _, name := range []string{"locksidecar-VERSION-py3-none-any.whl", "locksidecar-VERSION.tar.gz"} {
		u.run("venv/bin/pip", "install", "--no-index", "--no-cache-dir", "--no-build-isolation", "--force-reinstall", r.file(name))
		u.takeLock("venv/bin/python", "app.py")
		u.wantFiles("venv/lib/*/site-packages/locksidecar", "/py.typed", "-*.dist-info/METADATA")
	}
}

func (r release) installNode(u user) {
	u.run("npm", "install", "--prefix", ".", "--offline", "--no-audit", "--no-update-notifier", "--cache", u.TempDir(),
		r.file("locksidecar-node-VERSION.tgz"))
	u.takeLock("node", "app.mjs")
	u.wantFiles("node_modules/locksidecar/", "index.d.ts", "LICENSE", "README.md")
}

func (r release) installJava(u user) {
	u.takeLock("java", "--class-path", r.file("locksidecar-VERSION.jar"), "App.java")
	u.run("cmp", r.file("locksidecar-VERSION.pom"), must(filepath.Abs("../clients/java/pom.xml")))
}

// user runs commands in a directory outside the checkout.
type user struct {
	*testing.T
	dir string
	env []string
}

func (u user) run(command string, args ...string) string {
	u.Helper()
	cmd := exec.CommandContext(u.Context(), command, args...)
	cmd.Dir = u.dir
	cmd.Env = u.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		u.Fatalf("%s %q: %v\n%s", command, args, err, out)
	}
	return string(out)
}

func (u user) writeFile(name, content string) {
	u.Helper()
	if err := os.WriteFile(filepath.Join(u.dir, name), []byte(content), 0o644); err != nil {
		u.Fatal(err)
	}
}

// takeLock runs a program that prints the fencing token of its lock.
func (u user) takeLock(command string, args ...string) {
	u.Helper()
	if out := u.run(command, args...); !regexp.MustCompile(`(?m)^held [1-9]\d*$`).MatchString(out) {
		u.Errorf("%s %q printed %q, want a fencing token", command, args, out)
	}
}

func (u user) wantFiles(prefix string, patterns ...string) {
	u.Helper()
	for _, pattern := range patterns {
		if len(must(filepath.Glob(u.dir+"/"+prefix+pattern))) == 0 {
			u.Errorf("no file %s%s was installed", prefix, pattern)
		}
	}
}

// environment returns the test's environment without settings of locksidecar.
func environment() (env []string) {
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "LOCKSIDECAR_") {
			env = append(env, variable)
		}
	}
	return env
}

// startSidecar starts a sidecar with the memory store, and returns its URL.
func startSidecar(t *testing.T, binary string) string {
	cmd := exec.CommandContext(t.Context(), binary, "dev")
	cmd.Env = []string{"LOCKSIDECAR_LISTEN=127.0.0.1:0", "LOCKSIDECAR_ADMIN_LISTEN=off", "LOCKSIDECAR_LOG_FORMAT=json"}
	log := must(cmd.StdoutPipe())
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it

	for lines := bufio.NewScanner(log); lines.Scan(); {
		var entry struct{ API []string }
		if json.Unmarshal(lines.Bytes(), &entry) == nil && len(entry.API) > 0 {
			go func() { _, _ = io.Copy(io.Discard, log) }()
			return "http://" + entry.API[0]
		}
		t.Log(lines.Text())
	}
	t.Fatal("the sidecar exited before it listened")
	return ""
}
