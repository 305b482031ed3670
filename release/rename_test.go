package main

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestRename(t *testing.T) {
	files := []string{".gitignore", "go.mod", "release/main.go", "tools/files", "tools/rename", "docs/deploy/install.md", "docs/openapi.yaml", "docs/chart.md", "release/go.mod"}
	u := copyOf(t, files...)
	before := u.run("cat", files...)

	u.run("tools/rename", "Example/Locks")
	for _, tt := range []struct{ file, want string }{
		{"go.mod", "module github.com/Example/Locks\n"},
		{"release/go.mod", "require (\n\tgithub.com/Example/Locks "},
		{"docs/deploy/install.md", "ghcr.io/example/locks:VERSION"},
		{"docs/deploy/install.md", "oci://ghcr.io/example/charts/locksidecar-lib"},
		{"docs/openapi.yaml", `github\.com/Example/Locks/blob`},
		{"docs/chart.md", "/opt/locksidecar/locksidecar"},
	} {
		verify.Contains(t, tt.file, u.run("cat", tt.file), tt.want)
	}

	u.run("tools/rename", repository)
	if u.run("cat", files...) != before {
		t.Errorf("renaming back to %s did not restore %q", repository, files)
	}
}

func TestRenameRejectsInvalidNames(t *testing.T) {
	for _, name := range []string{"", "locks", "github.com/example/locks", "example/my locks"} {
		out, err := exec.CommandContext(t.Context(), "../tools/rename", name, t.TempDir()).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "OWNER/NAME") {
			t.Errorf("name %q: error = %v, output = %q; want the usage", name, err, out)
		}
	}
}
