package main

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func declaredVersion(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(run(t, "../tools/version"))
}

func TestVersionsAgree(t *testing.T) {
	want := declaredVersion(t)
	for _, tt := range []struct{ file, pattern string }{
		{"charts/locksidecar/Chart.yaml", `^version: (.*)`},
		{"charts/locksidecar/Chart.yaml", `^appVersion: (.*)`},
		{"charts/locksidecar-lib/Chart.yaml", `^version: (.*)`},
		{"charts/locksidecar-lib/Chart.yaml", `^appVersion: (.*)`},
		{"charts/locksidecar-lib/README.md", `^ +version: (.*)`},
		{"clients/java/README.md", `:locksidecar:([\d.]+)`},
		{"clients/java/pom.xml", `^  <version>(.*)</version>`},
		{"clients/node/package.json", `^  "version": "(.*)"`},
		{"cmd/locksidecar/command_version.go", `sourceVersion = "(.*)"`},
		{"docs/deploy/install.md", `^version=(.*)`},
		{"docs/deploy/production.md", `^make image .*:(\S+)`},
		{"docs/deploy/production.md", `^docker push .*:(\S+)`},
		{"docs/openapi.yaml", `^  version: (.*)`},
		{"examples/java/Leader.java", `locksidecar-(.*?)\.jar`},
		{"examples/java/Stock.java", `locksidecar-(.*?)\.jar`},
		{"examples/java/Worker.java", `locksidecar-(.*?)\.jar`},
	} {
		match := regexp.MustCompile("(?m)" + tt.pattern).FindStringSubmatch(string(must(os.ReadFile("../" + tt.file))))
		if match == nil || match[1] != want {
			t.Errorf("%s: %s matches %q, want version %s", tt.file, tt.pattern, match, want)
		}
	}
}

func TestReleaseRejectsOtherVersion(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "../tools/release", t.TempDir(), "v99.0.0", "abc").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "declare version "+declaredVersion(t)) {
		t.Errorf("error = %v, output = %q; want an error that names the declared version", err, out)
	}
}
