package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

var codeBlock = regexp.MustCompile("(?s)\n```[a-z]+\n(.*?)```\n")

// readmeBlocks returns the code blocks of one section, which must have this many.
func readmeBlocks(t *testing.T, readme, heading string, want int) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(sidecartest.Root, readme))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, match := range codeBlock.FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != want {
		t.Fatalf("%s has %d code blocks under %q, want %d", readme, len(blocks), heading, want)
	}
	return blocks
}

// writeReadmeTests writes the unit test and the fixture of a README's section "Testing" to a
// new directory. The format of their names gets the number of the block.
func writeReadmeTests(t *testing.T, readme, nameFormat string) (dir string, paths []string) {
	t.Helper()
	dir = t.TempDir()
	for i, block := range readmeBlocks(t, readme, "Testing", 2) {
		paths = append(paths, filepath.Join(dir, fmt.Sprintf(nameFormat, i)))
		if err := os.WriteFile(paths[i], []byte(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, paths
}

func TestGoReadme(t *testing.T) {
	t.Parallel()
	dir, _ := writeReadmeTests(t, "client/README.md", "readme%d_test.go")
	const module = "github.com/locksidecar/locksidecar/client"
	goMod := fmt.Sprintf("module shop\ngo 1.27.0\nrequire %s v0.0.0\nreplace %[1]s => %q\n", module, filepath.Join(sidecartest.Root, "client"))
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte(goMod), 0o600); err != nil {
		t.Fatal(err)
	}

	binary := filepath.Join(dir, "shop.test")
	compile(t, "go", "-C", dir, "test", "-c", "-o", binary)
	sidecartest.Launch(t, sidecartest.Command(t, binary, nil, "-test.v")).WantExit(0, "PASS: TestCheckout", "PASS: TestHeld")
}

func TestNodeReadme(t *testing.T) {
	t.Parallel()
	dir, paths := writeReadmeTests(t, "clients/node/README.md", "readme%d.mjs")
	if err := os.CopyFS(filepath.Join(dir, "node_modules/locksidecar"), os.DirFS(filepath.Join(sidecartest.Root, "clients/node"))); err != nil {
		t.Fatal(err)
	}

	for _, path := range paths {
		sidecartest.Launch(t, sidecartest.Command(t, "node", nil, path)).WantExit(0, "pass 1")
	}
}

func TestJavaReadme(t *testing.T) {
	t.Parallel()
	dir, paths := writeReadmeTests(t, "clients/java/README.md", "Readme%d.java")

	classPath := dir
	for _, name := range []string{
		"junit-jupiter-engine", "junit-platform-console", "junit-platform-reporting",
		"mockito-core", "byte-buddy", "byte-buddy-agent", // their manifests name the other dependencies
	} {
		classPath += ":/usr/share/java/" + name + ".jar"
	}
	sources := append(paths, javaSources(t, filepath.Join(sidecartest.Root, "clients/java/src/main/java"))...)
	compile(t, "javac", append([]string{"-encoding", "UTF-8", "-cp", classPath, "-d", dir}, sources...)...)

	junit := sidecartest.Command(t, "java", nil, "-XX:TieredStopAtLevel=1", "-cp", classPath,
		"org.junit.platform.console.ConsoleLauncher", "--scan-class-path", dir)
	sidecartest.Launch(t, junit).WantExit(0, " 2 tests successful")
}
