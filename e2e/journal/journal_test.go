package journal_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/e2e/journal"
)

func read(t *testing.T, text string) []journal.Event {
	t.Helper()
	events, err := journal.Read(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return events
}

func TestGaps(t *testing.T) {
	events := read(t, "10 enter k 1 a\n20 exit k 1 a\n25 enter k 2 b\n30 beat k 2 b\n50 start - 0 c\n90 enter k 3 c\n")
	if got, want := journal.Gaps(events), []time.Duration{5, 60}; !slices.Equal(got, want) {
		t.Errorf("Gaps() = %v, want %v", got, want)
	}
}

func TestCheck(t *testing.T) {
	for _, tt := range []struct {
		name, journal string
		overlap       time.Duration
		want          []string // prefix of each violation
	}{
		{"consecutive holds", "10 enter k 1 a\n20 exit k 1 a\n20 enter k 2 b\n30 exit k 2 b\n", 0, nil},
		{"overlapping holds", "10 enter k 1 a\n20 enter k 2 b\n30 exit k 1 a\n40 exit k 2 b\n", 10, []string{"overlap of 0s: a held k"}},
		{"nested holds", "10 enter k 1 a\n20 enter k 2 b\n25 exit k 2 b\n90 exit k 1 a\n", 5, []string{"overlap"}},
		{"first holder keeps working", "10 enter k 1 a\n15 beat k 1 a\n30 beat k 1 a\n29 enter k 2 b\n", 0, []string{"overlap"}},
		{"first holder is killed", "10 enter k 1 a\n15 beat k 1 a\n29 enter k 2 b\n", 0, nil},
		{"heartbeat after exit", "10 enter k 1 a\n15 exit k 1 a\n20 enter k 2 b\n21 beat k 1 a\n", 0, []string{"overlap"}},
		{"a loss that is noticed too late", "10 enter k 1 a\n20 enter k 2 b\n21 lost k 1 a\n", 0, []string{"overlap"}},
		{"other keys", "10 enter k 1 a\n20 enter l 1 b\n30 exit k 1 a\n40 exit l 1 b\n", 0, nil},
		{"the same token again", "10 enter k 1 a\n20 exit k 1 a\n20 enter k 1 b\n", 0, []string{"the fencing token did not rise"}},
		{"a lower token", "10 enter k 2 a\n20 exit k 2 a\n20 enter k 3 b\n21 exit k 3 b\n22 enter k 1 a\n", 0,
			[]string{"the fencing token did not rise", "the fencing token did not rise"}},
		{"process events only", "10 start - 0 a\n20 term - 0 a\n30 end - 0 a\n", 0, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			events := read(t, tt.journal)
			got := journal.Check(events)
			if len(got) != len(tt.want) {
				t.Fatalf("Check() = %q, want %d", got, len(tt.want))
			}

			for i := range got {
				if !strings.HasPrefix(got[i], tt.want[i]) {
					t.Errorf("Check() = %q, want %q…", got[i], tt.want[i])
				}
			}

			if got := journal.Overlap(events); got != tt.overlap {
				t.Errorf("overlap %d ns, want %d", got, tt.overlap)
			}
		})
	}
}

func TestReadDir(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.log": "10 enter k 1 a\n30 exit k 1 a\n",
		"b.log": "20 enter k 2 b\n25 beat k 2",
		"other": "nothing",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	events, err := journal.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	var lines []string
	for _, e := range events {
		lines = append(lines, e.String())
	}

	if got, want := strings.Join(lines, "; "), "10 enter k 1 a; 20 enter k 2 b; 30 exit k 1 a"; got != want {
		t.Errorf("read %q, want %q", got, want)
	}
	if err := os.WriteFile(filepath.Join(dir, "c.log"), []byte("some words\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := journal.ReadDir(dir); err == nil {
		t.Error("ReadDir() with a malformed line succeeded, want an error")
	}
}

func TestFenced(t *testing.T) {
	events := read(t, "10 enter k 1 a\n11 beat k 1 a\n12 enter l 9 c\n20 enter k 2 b\n21 beat k 1 a\n22 beat k 2 b\n23 beat k 1 a\n24 exit k 1 a\n")
	if accepted, rejected := journal.Fenced(events); accepted != 5 || rejected != 2 {
		t.Errorf("Fenced() = %d accepted and %d rejected, want 5 and 2", accepted, rejected)
	}
}

func TestMaxHolders(t *testing.T) {
	for text, want := range map[string]int{
		"10 enter k 1 a\n15 enter l 1 b\n20 exit k 1 a\n20 enter k 2 b\n30 exit l 1 b\n": 1,
		"10 enter k 1 a\n11 enter k 2 b\n12 exit k 2 b\n13 enter k 3 c\n14 beat k 1 a\n": 2,
		"10 enter k 1 a\n11 enter k 2 b\n12 enter k 3 c\n13 exit k 2 b\n14 beat k 1 a\n": 3,
	} {
		if got := journal.MaxHolders(read(t, text)); got != want {
			t.Errorf("MaxHolders(%q) = %d, want %d", text, got, want)
		}
	}
}
