package robustness

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// attemptLimits has one element per job. Without its limit, a tick would have time for more starts.
var attemptLimits = []int{1, 2}

var attemptRecord = regexp.MustCompile(`failing-\d+@.*@attempt-`)

// TestAttempts runs schedules whose work fails or kills its process, under the faults of
// TestScheduledJobs. No fault excuses a start beyond the limit.
func TestAttempts(t *testing.T) {
	t.Parallel()
	forEachStore(t, exceptPooler, func(t *testing.T, store storeKind) {
		t.Parallel()
		endTurn := awaitTurn()
		defer endTurn()

		for _, seed := range seedsOfSingleScenario(t, store.jobSeed) {
			t.Run(fmt.Sprint(seed), func(t *testing.T) { testAttempts(t, store, seed) })
		}
	})
}

func testAttempts(t *testing.T, store storeKind, seed uint64) {
	timing := watchTiming(t)
	var logs []*startLog
	s, _ := jobScenario(store, seed)
	s.workloads = []workload{{name: "attempts", start: func(b *testbed) { logs = b.startFailingJobs() }}}
	t.Log(s)
	h := run(t, s)

	verify.Equal(t, "number of jobs", len(logs), len(attemptLimits))
	for _, log := range logs {
		t.Logf("starts with a limit of %d: %v", log.limit, log.starts())
		for tick, starts := range log.starts() {
			if starts > log.limit {
				t.Errorf("the tick %s started %d times, want at most %d", tick, starts, log.limit)
			}
		}
		if !log.isSufficient() {
			timing.errorf("starts = %v, want two ticks with %d", log.starts(), log.limit)
		}
	}
	if len(h.Crashes)+len(h.Leftovers) > 0 {
		t.Errorf("crashes = %q, leftovers = %q, want none", h.Crashes, h.Leftovers)
	}
}

// startLog is a file to which each run of a job appends its tick.
type startLog struct {
	path  string
	limit int
}

func (l *startLog) starts() map[string]int {
	text, _ := os.ReadFile(l.path) // the first run creates it
	starts := make(map[string]int)
	for tick := range strings.FieldsSeq(string(text)) {
		starts[tick]++
	}
	return starts
}

func (l *startLog) isSufficient() bool {
	exhausted := 0
	for _, starts := range l.starts() {
		if starts >= l.limit {
			exhausted++
		}
	}
	return exhausted >= 2
}

func (b *testbed) startFailingJobs() (logs []*startLog) {
	all := b.leftovers
	b.leftovers = func() []string { return slices.DeleteFunc(all(), attemptRecord.MatchString) }

	// The faults meet the first two ticks.
	time.Sleep(time.Until(time.Now().Add(time.Second+jobPeriod).Truncate(jobPeriod)) - time.Second)

	for _, limit := range attemptLimits {
		log := &startLog{filepath.Join(b.t.TempDir(), "starts"), limit}
		logs = append(logs, log)
		for host := range sidecarCount {
			random := rand.New(rand.NewPCG(b.random.Uint64(), 0))
			b.clients.Go(func() { b.runFailingReplica(log, host, random) })
		}
	}
	return logs
}

// runFailingReplica restarts its process until the faults are over and the job has done enough.
func (b *testbed) runFailingReplica(log *startLog, host int, random *rand.Rand) {
	giveUpAt := time.Now().Add(activeTime + patience)
	isOver := func() bool { return b.active.Err() != nil && log.isSufficient() || time.Now().After(giveUpAt) }

	for !isOver() {
		work := `echo "$LOCK_RUN_ID" >>"$0"; ` + pick(random, []string{"exit 1", `kill -KILL "$REPLICA"`})
		replica := sidecartest.Launch(b.t, sidecartest.Command(b.t, "sh", b.sidecars[host].storeSettings,
			"-c", `REPLICA=$$ exec "$0" "$@"`, b.sidecars[host].binary, "schedule", b.connectionFlag(host, oneIn(random, 3)),
			fmt.Sprint("--attempts=", log.limit), "--retry-delay=1s", "--ttl="+jobTTL.String(),
			fmt.Sprint("failing-", log.limit), "@every "+jobPeriod.String(), "--", "sh", "-c", work, log.path))

		verify.Poll(2*patience, 100*time.Millisecond, func() bool { return replica.Ended() || isOver() })
		replica.Kill()
		b.scanOutput("schedule", []byte(replica.Stderr.String()))
	}
}
