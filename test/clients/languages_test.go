package clients

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// language is a client library and its driver.
type language struct {
	name   string
	source string // the driver's main file, in drivers/

	// prepare compiles the driver if necessary, and returns its command line.
	prepare func(t *testing.T, source string) []string
}

var languages = []language{
	{"go", "go/main.go", prepareGo},
	{"python", "python/with_threads.py", preparePython},
	{"asyncio", "python/with_asyncio.py", preparePython},
	{"node", "node/driver.mjs", prepareNode},
	{"java", "java/Driver.java", prepareJava},
}

// driverCommand returns the command line of the language's driver.
func (l language) driverCommand(t *testing.T) []string {
	source := filepath.Join(sidecartest.Root, "test/clients/drivers", l.source)
	if _, err := os.Stat(source); err != nil {
		t.Fatalf("the driver is missing: %v", err)
	}
	return l.prepare(t, source)
}

func prepareGo(t *testing.T, source string) []string {
	binary := filepath.Join(t.TempDir(), "driver")
	compile(t, "go", "build", "-buildvcs=false", "-o", binary, filepath.Dir(source))
	return []string{binary}
}

func preparePython(_ *testing.T, source string) []string {
	path := "PYTHONPATH=" + filepath.Join(sidecartest.Root, "clients/python/src")
	return []string{"env", path, "/usr/bin/python3", "-B", "-W", "error::ResourceWarning", source}
}

func prepareNode(_ *testing.T, source string) []string {
	return []string{"node", source}
}

func prepareJava(t *testing.T, source string) []string {
	classes := t.TempDir()
	args := []string{"-Xlint:all", "-Werror", "-encoding", "UTF-8", "--release", "17", "-d", classes}
	args = append(args, javaSources(t, filepath.Dir(source))...)
	args = append(args, javaSources(t, filepath.Join(sidecartest.Root, "clients/java/src/main/java"))...)
	compile(t, "javac", args...)

	// Loading a class from a directory would need a file descriptor.
	jar := filepath.Join(t.TempDir(), "driver.jar")
	compile(t, "jar", "--create", "--file", jar, "-C", classes, ".")

	mainClass := strings.TrimSuffix(filepath.Base(source), ".java")
	return []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jar, mainClass} // uses less CPU time
}

func javaSources(t *testing.T, dir string) (paths []string) {
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".java") && filepath.Base(path) != "module-info.java" {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths
}

func compile(t *testing.T, compiler string, args ...string) {
	if output, err := exec.CommandContext(t.Context(), compiler, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v (`make test-clients` installs the compilers)\n%s", compiler, err, output)
	}
}
