package flaky

import (
	"os"
	"testing"
)

// TestFlaky counts its runs in the directory RUNS_DIR. Two fail, and the third crashes.
func TestFlaky(t *testing.T) {
	dir := os.Getenv("RUNS_DIR")
	earlier, _ := os.ReadDir(dir)
	if _, err := os.MkdirTemp(dir, ""); err != nil {
		t.Fatal(err)
	}

	t.Run("case", func(t *testing.T) {
		switch len(earlier) {
		case 0, 1:
			t.Error("the cause")
		case 2:
			os.Exit(66)
		}
	})
}

func TestStable(*testing.T) {}
