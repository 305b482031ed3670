// Repeat finds flaky tests. It runs the tests of some packages many times beside a CPU load, and
// lists each failure with its rate. Run it with make test-repeat, where PACKAGES lists
// directories, and -p in FLAGS is the number of runs at a time. The load is one busy loop per
// core, and the output of each failure is kept in bin/repeat-logs. By default, it runs the tests
// of make test-short 50 times:
//
//	make test-repeat
//	make test-repeat RUNS=1500 PACKAGES=internal/locker FLAGS='-run=Stalled'
//	make test-repeat RUNS=5 PACKAGES=cmd/locksidecar FLAGS='-race -p=1 -parallel=6'
//
// Unlike go test -count, it gives each run a process and an order of its own. A crash therefore
// counts as one failure, and runs that mostly wait can overlap.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
)

type options struct {
	runs      int
	processes int
	race      bool
	logDir    string
	testFlags []string
	dirs      []string
}

func main() {
	var o options
	flag.IntVar(&o.runs, "runs", 50, "the number of runs of each package")
	flag.IntVar(&o.processes, "p", 2*runtime.NumCPU(), "the number of runs at a time")
	flag.BoolVar(&o.race, "race", false, "enable the race detector")
	flag.StringVar(&o.logDir, "logs", os.TempDir(), "the directory for the output of failed runs")
	flag.BoolFunc("short", "as in go test", o.forward("short"))
	for _, name := range []string{"run", "skip", "cpu", "parallel", "timeout"} {
		flag.Func(name, "as in go test", o.forward(name))
	}
	flag.Parse()
	o.dirs = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := repeat(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "repeat:", err)
		os.Exit(1)
	}
}

func (o *options) forward(name string) func(string) error {
	return func(value string) error {
		o.testFlags = append(o.testFlags, "-test."+name+"="+value)
		return nil
	}
}

// repeat returns an error unless all runs have passed. When ctx ends, it reports the complete runs.
func repeat(ctx context.Context, o options, out io.Writer) error {
	if o.runs < 1 || o.processes < 1 {
		return errors.New("-runs and -p must be at least 1")
	}
	if err := os.MkdirAll(o.logDir, 0o755); err != nil {
		return err
	}
	binDir, err := os.MkdirTemp("", "repeat")
	if err != nil {
		return err
	}
	defer os.RemoveAll(binDir)

	packages, err := compile(ctx, o, binDir)
	if err != nil {
		return err
	}

	stopLoad := startLoad()
	defer stopLoad()

	results := newReport(out, o.logDir)
	turns := make(chan struct{}, o.processes)
	var running sync.WaitGroup
	for round := 1; round <= o.runs && ctx.Err() == nil; round++ {
		results.startRound(round, o.runs)
		for _, p := range packages {
			turns <- struct{}{}
			running.Go(func() {
				output, err := p.run(ctx, o.testFlags)
				if ctx.Err() == nil {
					results.add(p.dir, output, err)
				}
				<-turns
			})
		}
	}
	running.Wait()
	return errors.Join(results.summarize(), context.Cause(ctx))
}

type testPackage struct{ dir, binary string }

// compile builds the packages that have tests. They can belong to different modules.
func compile(ctx context.Context, o options, binDir string) ([]testPackage, error) {
	var packages []testPackage
	for i, dir := range o.dirs {
		binary := filepath.Join(binDir, fmt.Sprint(i, ".test"))
		cmd := exec.CommandContext(ctx, "go", "-C", dir, "test", "-c", fmt.Sprint("-race=", o.race), "-o", binary)
		if output, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("compiling the tests in %s: %w\n%s", dir, err, output)
		}
		if _, err := os.Stat(binary); err == nil {
			packages = append(packages, testPackage{dir, binary})
		}
	}
	return packages, nil
}

func (p testPackage) run(ctx context.Context, flags []string) (output string, err error) {
	defaults := []string{"-test.shuffle=on", "-test.timeout=20m", "-test.paniconexit0"}
	cmd := exec.CommandContext(ctx, p.binary, append(defaults, flags...)...)
	cmd.Dir = p.dir
	cmd.WaitDelay = time.Minute // after a crash, a child process can keep the output open
	text, err := cmd.CombinedOutput()
	return string(text), err
}

// startLoad starts a busy loop for each core.
func startLoad() (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	for range runtime.GOMAXPROCS(0) {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	return stop
}
