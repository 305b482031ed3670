package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// report counts the runs of each package, and the failures of each test.
type report struct {
	out    io.Writer
	logDir string

	mu         sync.Mutex
	runs       map[string]int            // by directory
	failures   map[string]map[string]int // by directory and test
	failedRuns int
}

func newReport(out io.Writer, logDir string) *report {
	return &report{out: out, logDir: logDir, runs: make(map[string]int), failures: make(map[string]map[string]int)}
}

// startRound shows the progress about ten times.
func (r *report) startRound(round, rounds int) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if (round-1)%max(1, rounds/10) == 0 {
		fmt.Fprintf(r.out, "run %d of %d\n", round, rounds)
	}
}

// add records the result of a test binary.
func (r *report) add(dir, output string, exit error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if exit == nil && strings.Contains(output, "testing: warning: no tests to run") {
		return
	}
	r.runs[dir]++
	if exit == nil {
		return
	}

	r.failedRuns++
	tests := failedTests(output)
	if len(tests) == 0 {
		tests = []string{fmt.Sprintf("(%v)", exit)} // a crash or a timeout
	}
	if r.failures[dir] == nil {
		r.failures[dir] = make(map[string]int)
	}
	for _, test := range tests {
		r.failures[dir][test]++
	}

	log, err := r.save(dir, output)
	if err != nil {
		log = fmt.Sprintf("%v\n%s", err, output)
	}
	fmt.Fprintf(r.out, "FAIL %s %s: %s\n", dir, strings.Join(tests, " "), log)
}

func (r *report) save(dir, output string) (path string, err error) {
	file, err := os.CreateTemp(r.logDir, filepath.Base(dir)+"-*.log")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(output)
	return file.Name(), errors.Join(err, file.Close())
}

var failurePattern = regexp.MustCompile(`(?m)^ *--- FAIL: (\S+)`)

// failedTests returns the names of the failed tests that have no failed subtest.
func failedTests(output string) []string {
	var all []string
	for _, match := range failurePattern.FindAllStringSubmatch(output, -1) {
		all = append(all, match[1])
	}
	slices.Sort(all)

	return slices.DeleteFunc(slices.Compact(all), func(name string) bool {
		return strings.Contains(output, "--- FAIL: "+name+"/")
	})
}

// summarize prints the rate of each failure. It returns an error if there is one, or if no test ran.
func (r *report) summarize() error {
	r.mu.Lock()
	defer r.mu.Unlock()

	total := 0
	for _, dir := range slices.Sorted(maps.Keys(r.runs)) {
		runs := r.runs[dir]
		total += runs
		for _, test := range slices.Sorted(maps.Keys(r.failures[dir])) {
			count := r.failures[dir][test]
			fmt.Fprintf(r.out, "%5.1f%%  %d of %d  %s %s\n", 100*float64(count)/float64(runs), count, runs, dir, test)
		}
	}

	switch {
	case total == 0:
		return errors.New("no test ran")
	case r.failedRuns > 0:
		return fmt.Errorf("%d of %d runs failed", r.failedRuns, total)
	}
	fmt.Fprintf(r.out, "All %d runs passed.\n", total)
	return nil
}
