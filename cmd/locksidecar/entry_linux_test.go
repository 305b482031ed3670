package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The image and the releases come from make build. Another architecture needs a second compilation
// of every package, so only make test-entry includes it.
func TestHookStartsInAnyEnvironment(t *testing.T) {
	verify.Slow(t)
	t.Parallel()
	for architecture, emulator := range map[string]string{"amd64": "qemu-x86_64", "arm64": "qemu-aarch64"} {
		t.Run(architecture, func(t *testing.T) {
			if architecture != runtime.GOARCH && os.Getenv("LOCKSIDECAR_TEST_QEMU") == "" {
				t.Skip("run make test-entry")
			}

			program := []string{filepath.Join(t.TempDir(), "locksidecar")}
			build := exec.Command("make", "-C", sidecartest.Root, "build", "GOARCH="+architecture, "BINARY="+program[0])
			if output, err := build.CombinedOutput(); err != nil {
				t.Fatalf("make build: %v\n%s", err, output)
			}
			if architecture != runtime.GOARCH {
				program = append([]string{emulator}, program...)
			}
			run := func(env []string, args ...string) (string, error) {
				cmd := exec.Command(program[0], append(program[1:], args...)...)
				cmd.Env = env
				output, err := cmd.CombinedOutput()
				return string(output), err
			}

			for _, variable := range []string{"GODEBUG=tlsrsakex=1", "GODEBUG=fips140=auto", "GOMEMLIMIT=512Mi"} {
				// The error shows that the hook has run, and has kept the other variables.
				output, err := run([]string{"G=", variable, "LOCKSIDECAR_URL=http://locks.invalid"}, "release-on-exit")
				verify.NoError(t, err)
				verify.Contains(t, "the hook's output with "+variable, output, "locks.invalid is not localhost")

				if _, err := run([]string{variable}, "version"); err == nil {
					t.Errorf("locksidecar version started with %s, want other commands to keep Go's variables", variable)
				}
			}

			_, err := run([]string{}, "version")
			verify.NoError(t, err)
			output, _ := run([]string{"LOCKSIDECAR_STORE=none"})
			verify.Contains(t, "the output without arguments", output, "LOCKSIDECAR_STORE")
		})
	}
}
