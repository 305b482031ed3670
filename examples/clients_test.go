package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// nodeCommand returns the command that runs a module with the Node.js client installed.
func nodeCommand(t *testing.T, code string) []string {
	t.Helper()
	script := writeScript(t, "example.mjs", code)
	modules := filepath.Join(filepath.Dir(script), "node_modules")
	if err := os.Mkdir(modules, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(sidecartest.Root, "clients/node"), filepath.Join(modules, "locksidecar")); err != nil {
		t.Fatal(err)
	}
	return []string{"node", script}
}

// javaCommand returns the command that runs an example's class, or a source file,
// with the Java client.
func javaCommand(t *testing.T, main string) []string {
	t.Helper()
	classes, err := compileJava()
	if err != nil {
		t.Fatal(err)
	}
	// The locale determines how Java decodes its arguments.
	return []string{"env", "LC_ALL=C.UTF-8", "java", "-XX:TieredStopAtLevel=1", "-cp", classes, main}
}

var compileJava = sync.OnceValues(func() (classes string, err error) {
	classes = filepath.Join(sidecartest.Root, "bin/test/java-examples")
	client, _ := filepath.Glob("../clients/java/src/main/java/io/github/locksidecar/*.java") // the patterns are valid
	examples, _ := filepath.Glob("java/*.java")

	if out, err := exec.Command("javac", slices.Concat([]string{"-d", classes}, client, examples)...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("javac: %w\n%s", err, out)
	}
	return classes, nil
})

// goCommand compiles a program with this module's Go client, and returns its command.
func goCommand(t *testing.T, code string) []string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "example")
	if out, err := exec.Command("go", "build", "-o", binary, writeScript(t, "example.go", code)).CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return []string{binary}
}
