package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

var columns = []string{"Measurement", "locksidecar", "Baseline", "Ratio"}

func tableHead(names []string) string {
	return tableLine(names) + strings.Repeat("|---", len(names)) + "|\n"
}

func tableLine(cells []string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// result is one row of the table.
type result struct {
	name            string
	unit            string
	value           float64
	detail          string  // in a ratio, locksidecar's figure; otherwise shown after the value
	baseline        string  // "name: figure"
	highest, lowest float64 // the acceptable values; 0 means no target
	higherIsBetter  bool
	section         *section // nil means the benchmark's section
}

// isRatio reports whether the value is locksidecar's figure divided by the baseline's.
func (f result) isRatio() bool { return f.unit == "×" && f.baseline != "" }

// in puts the row into another section than the other rows of its benchmark.
func (f result) in(s *section) result {
	f.section = s
	return f
}

func (f result) String() string { return tableLine(f.cells()) }

// cells returns the row's text for each of the columns.
func (f result) cells() []string {
	if f.isRatio() {
		return []string{f.name, f.detail, f.baseline, f.ratioText()}
	}

	figure := twoDecimals(f.value) + " " + f.unit
	if f.detail != "" {
		figure += " (" + f.detail + ")"
	}
	return []string{f.name, figure, f.baseline, ""}
}

// ratioText says whether locksidecar is better or worse than a peer, because a bare ratio of
// 0.5 is good for a latency and bad for a throughput. Where locksidecar is compared with itself,
// for example under a tenth of the load, neither side is better.
func (f result) ratioText() string {
	if f.section == nil || f.section.page != comparisonsPage || !(f.value > 0) {
		return twoDecimals(f.value) + " ×"
	}

	factor := twoDecimals(max(f.value, 1/f.value))
	switch {
	case factor == "1":
		return "equal"
	case (f.value > 1) == f.higherIsBetter:
		return factor + " × better"
	default:
		return factor + " × worse"
	}
}

func twoDecimals(v float64) string { return strings.TrimSuffix(fmt.Sprintf("%.2f", v), ".00") }

// comparison holds the measurements of locksidecar and a baseline, one per round.
type comparison struct{ subject, baseline []float64 }

// ratio returns the median of the per-round ratios, which cancels noise that
// affects both sides of a round. It can differ from the ratio of the medians.
func (p comparison) ratio() float64 { return median(p.ratios()) }

// once is the comparison of a single round.
func once(subject, baseline float64) comparison {
	return comparison{[]float64{subject}, []float64{baseline}}
}

func (p comparison) ratios() []float64 {
	ratios := make([]float64, len(p.subject))
	for i := range ratios {
		ratios[i] = p.subject[i] / p.baseline[i]
	}
	return ratios
}

func (p comparison) result(name, baseline string, format func(float64) string) result {
	return result{name: name, unit: "×", value: p.ratio(), detail: format(median(p.subject)), baseline: baseline + ": " + format(median(p.baseline))}
}

// throughputResult is the result of a comparison of cycles per second.
func (p comparison) throughputResult(name, baseline string) result {
	row := p.result(name, baseline, func(v float64) string { return fmt.Sprintf("%.0f/s", v) })
	row.higherIsBetter = true
	return row
}

// seconds formats every time in milliseconds, so that both sides of a row have the same unit.
func seconds(v float64) string {
	ms := 1e3 * v
	if ms >= 100 {
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.3g ms", ms)
}

func kilobytes(v float64) string { return fmt.Sprintf("%.1f kB", v/1e3) }

// median returns the middle value, or the mean of the two middle values.
func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// percentile returns the p-th percentile in seconds, by the nearest-rank method.
func percentile(values []time.Duration, p int) float64 {
	if len(values) == 0 {
		check(errors.New("no lock was granted during the measurement"))
	}
	sorted := slices.Sorted(slices.Values(values))
	return sorted[max((len(sorted)*p+99)/100, 1)-1].Seconds()
}

// caption describes the software versions and the hardware.
func (r *runner) caption() string {
	redis := must(exec.Command(redistest.Binary(), "--version").Output())
	versions := strings.Join(strings.Fields(string(redis))[:3], " ")
	if out, err := exec.Command(etcdBinary(), "--version").Output(); err == nil { // only the etcd rows need it
		firstLine, _, _ := strings.Cut(string(out), "\n")
		versions += ", " + strings.Replace(firstLine, " Version:", "", 1)
	}
	if out, err := exec.Command(postgrestest.Program("postgres"), "--version").Output(); err == nil {
		versions += ", PostgreSQL " + strings.Fields(string(out))[2]
	}
	const printVersions = `import platform, redis; print(f", Python {platform.python_version()}, redis-py {redis.__version__}", end="")`
	if out, err := exec.Command(python, "-c", printVersions).Output(); err == nil {
		versions += string(out)
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, d := range info.Deps {
			if slices.Contains([]string{"github.com/go-redsync/redsync/v4", "github.com/redis/go-redis/v9", "github.com/redis/rueidis"}, d.Path) {
				versions += ", " + d.Path[len("github.com/"):] + " " + d.Version
			}
		}
	}

	_, model, _ := strings.Cut(string(must(os.ReadFile("/proc/cpuinfo"))), "model name\t: ")
	model, _, _ = strings.Cut(model, "\n")
	return fmt.Sprintf("Measured on %s with %s, %s, on %d cores (%s).",
		time.Now().Format(time.DateOnly), runtime.Version(), versions, runtime.NumCPU(), model)
}
