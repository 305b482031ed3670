package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	introduction = "# Title\n\n" + marker
	oldPage      = introduction + "Old results\n"
)

// writeOver writes a report over two pages with the given content, and returns the pages.
func writeOver(t *testing.T, content string, results report) (comparisons, scaling string, err error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "test", "bench")
	paths := []string{filepath.Join(dir, comparisonsPage), filepath.Join(dir, scalingPage)}
	for _, path := range paths {
		check(os.MkdirAll(filepath.Dir(path), 0o755))
		check(os.WriteFile(path, []byte(content), 0o644))
	}

	err = results.writePages(dir)
	return string(must(os.ReadFile(paths[0]))), string(must(os.ReadFile(paths[1]))), err
}

func TestWritingPages(t *testing.T) {
	growth := once(14000, 1000).result("Traffic", "a tenth", kilobytes).atMost(12).in(storeLoad)
	cycle := once(0.002, 0.001).result("Cycle", "peer", seconds).atMost(3).in(lockCost)
	comparisons, scaling, err := writeOver(t, oldPage, report{
		caption:  "Measured today.",
		rows:     []result{growth, {name: "Killed", unit: "ms", value: 3, section: afterCrash}, cycle},
		verdicts: []verdict{growth.verdict(), cycle.verdict(), {"FAILED", "memory"}},
	})
	if err != nil {
		t.Fatal(err)
	}

	heading := func(s *section) string { return "\n## " + s.question + "\n\n" + s.introduction + "\n\n" }
	want := introduction + "Measured today.\n" +
		heading(lockCost) + "| Measurement | locksidecar | Baseline | Ratio |\n|---|---|---|---|\n| Cycle | 2 ms | peer: 1 ms | 2 × worse |\n" +
		heading(sharedKey) + "Not measured in this run.\n" +
		heading(afterCrash) + "| Measurement | locksidecar |\n|---|---|\n| Killed | 3 ms |\n" +
		heading(memoryUse) + "Not measured in this run.\n" + `
## Missed targets

- Traffic: 14.0 kB against 1.0 kB (a tenth), ratio 14, target at most 12 (missed)
- memory (failed)
`
	if comparisons != want {
		t.Errorf("the comparisons are:\n%s\nwant:\n%s", comparisons, want)
	}

	const row = "| Traffic (**target missed**) | 14.0 kB | a tenth: 1.0 kB | 14 × |\n"
	if !strings.HasPrefix(scaling, introduction+"Measured today.\n") || !strings.Contains(scaling, row) || strings.Contains(scaling, "Cycle") {
		t.Errorf("the scaling page is:\n%s\nwant its introduction, the caption and only the row %s", scaling, row)
	}
}

func TestRunWithoutRowsKeepsThePages(t *testing.T) {
	comparisons, scaling, err := writeOver(t, oldPage, report{verdicts: []verdict{{"FAILED", "latency"}}})
	if err != nil || comparisons != oldPage || scaling != oldPage {
		t.Errorf("writePages() = %v and left %q and %q, want both pages unchanged", err, comparisons, scaling)
	}
}

func TestPageWithoutMarkerIsNotOverwritten(t *testing.T) {
	const page = "# Title\n"
	comparisons, _, err := writeOver(t, page, report{rows: []result{{name: "Cycle", section: lockCost}}})
	if err == nil || comparisons != page {
		t.Errorf("writePages() = %v and left %q, want an error and the page unchanged", err, comparisons)
	}
}

// Otherwise make bench would fail only after it has measured everything.
func TestPagesHaveTheMarker(t *testing.T) {
	for _, path := range []string{comparisonsPage, scalingPage} {
		if !strings.Contains(string(must(os.ReadFile(path))), marker) {
			t.Errorf("%s lacks the line %s", path, marker)
		}
	}
}

func TestEveryDefaultBenchmarkIsPublished(t *testing.T) {
	for _, b := range must(selectBenchmarks(benchmarks, nil)) {
		if !slices.Contains(sections, b.section) {
			t.Errorf("benchmark %s has no section, so no page would show its rows", b.name)
		}
	}
}
