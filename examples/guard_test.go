package examples

import (
	"os"
	"regexp"
	"testing"
)

// Readers combine these examples on one Redis, whose sidecars must all have the same guard.
func TestKubernetesExamplesSetTheSameRestartGuard(t *testing.T) {
	guard := regexp.MustCompile(`(?:redis\.restartGuard=|RESTART_GUARD=|RESTART_GUARD, value: )(\w+)`)
	for _, file := range []string{
		"../docs/deploy/kubernetes.md", "../docs/deploy/kustomize.md",
		"kubernetes/kustomize/kustomization.yaml",
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}

		matches := guard.FindAllSubmatch(text, -1)
		if len(matches) == 0 {
			t.Errorf("%s sets no restart guard, want 30s", file)
		}
		for _, match := range matches {
			if got := string(match[1]); got != "30s" {
				t.Errorf("%s sets a restart guard of %s, want 30s", file, got)
			}
		}
	}
}
