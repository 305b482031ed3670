package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func startOnRedis(t *testing.T, r *redistest.Server) *sidecartest.Process {
	t.Helper()
	return sidecartest.Serve(t, sidecartest.Binary(t), "REDIS_ADDRS="+r.Addr())
}

// editedOnce returns the script once of the recipes, with one replacement.
func editedOnce(t *testing.T, printed, edited string) wrapper {
	t.Helper()
	w := manualWrappers(t)["recipes.md/Run once with curl"]
	verify.Contains(t, "the script", w.files["once"], printed)
	w.files["once"] = strings.Replace(w.files["once"], printed, edited, 1)
	return w
}

func TestAdviceToRememberAMessageForLonger(t *testing.T) {
	option := findAll(t, recipesPage, "remembered for 24 hours.*For a week, add `(.*?)` to the DELETE")[0][1]

	for added, want := range map[string]time.Duration{"": 24 * time.Hour, option: 7 * 24 * time.Hour} {
		r := redistest.Start(t)
		sidecar := startOnRedis(t, r)
		once := editedOnce(t, "-X DELETE", "-X DELETE "+added)

		once.start(t, sidecar, []string{"sh"}, "exit 3").WantExit(3)
		once.start(t, sidecar, []string{"sh"}, "echo repeated").WantExit(0, "repeated")
		verify.Equal(t, "lifetime of the done record", r.PTTL("lock:send-invoice@order-42").Round(time.Hour), want)
	}
}

// The first job has succeeded. A second job then uses the same key, and later its own.
func TestAdviceToGiveEachJobItsOwnKey(t *testing.T) {
	for file, startJob := range map[string]func(sidecar *sidecartest.Process, printedKey, key string) *sidecartest.Process{
		recipesPage: func(sidecar *sidecartest.Process, printedKey, key string) *sidecartest.Process {
			return editedOnce(t, "/locks/"+printedKey, "/locks/"+key).start(t, sidecar, []string{"sh"}, "echo runs")
		},
		cronJobScript: func(sidecar *sidecartest.Process, printedKey, key string) *sidecartest.Process {
			script := strings.Replace(punctualCronJob(t), printedKey+" --", key+" --", 1)
			return start(t, sidecar, writeScript(t, "cron-job.sh", script), "echo", "runs")
		},
	} {
		printedKey := findAll(t, file, "its own key\\** in place of `?([\\w-]+)")[0][1]
		sidecar := sidecartest.Start(t)
		output := func(key string) string { return startJob(sidecar, printedKey, key).WantExit(0).Stdout.String() }

		verify.Equal(t, file+": output of the first job", output(printedKey), "runs\n")
		verify.Equal(t, file+": output with the same key", output(printedKey), "")
		verify.Equal(t, file+": output with its own key", output("second"), "runs\n")
	}
}

func TestAdviceForALastSuccessWithoutExpiry(t *testing.T) {
	keys := findAll(t, "docs/problems.md", "for the job `report`.*delete both `(.*?)` and `(.*?)`")[0][1:]
	r := redistest.Start(t)
	sidecar := startOnRedis(t, r)
	runJob := func(id string) {
		start(t, sidecar, sidecartest.Binary(t), "exec", "--id", id, "report", "--", "true").WantExit(0)
	}

	runJob("1")
	runJob("2")
	for _, key := range keys {
		r.Do("PERSIST", key)
	}
	for _, key := range keys {
		verify.Contains(t, "the response before the deletion of "+key, sidecar.Must(422, "GET", "/last-success/report", ""), "key_conflict")
		r.Do("DEL", key)
	}

	runJob("3")
	verify.Contains(t, "the last success", sidecar.Must(200, "GET", "/last-success/report", ""), `"id":"3"`)
}

func TestAdviceToCheckAnIDFromJSON(t *testing.T) {
	t.Parallel()
	check := findAll(t, recipesPage, "as in `(id=.*?)`")[0][1]
	for message, want := range map[string]string{`{"id": "order-42"}`: "order-42\n", `{"id": 0}`: "0\n", `{}`: "", `{"id": null}`: ""} {
		path := filepath.Join(t.TempDir(), "message.json")
		verify.NoError(t, os.WriteFile(path, []byte(message), 0o600))

		script := start(t, new(sidecartest.Process), "sh", "-c", strings.Replace(check, "message.json", shellQuote(path), 1)+`; echo "$id"`)
		verify.Equal(t, "the script fails for "+message, script.WaitExit() != 0, want == "")
		verify.Equal(t, "the ID of "+message, script.Stdout.String(), want)
	}
}

// The reader makes the scheduler start the job every hour, and leaves --cron as it is.
func TestExamplesOfCronFailInsteadOfSkippingInSilence(t *testing.T) {
	expression := regexp.MustCompile(`CRON_TZ=UTC [^'"]*`)
	tick := time.Now().UTC().Add(-time.Hour)
	daily := fmt.Sprintf("CRON_TZ=UTC %d %d * * *", tick.Minute(), tick.Hour())

	examples := [][]string{manifestScripts(t)["kubernetes/cronjob.yaml"].wrapper}
	for _, file := range []string{cronJobScript, "docs/commands.md", rulesPage, recipesPage, jobsGuide} {
		for _, match := range findAll(t, file, `(?s)locksidecar exec (?:--direct --env-file \S+ \\\s+|--direct )?(--cron '.*? --) `) {
			command := "locksidecar exec " + strings.ReplaceAll(match[1], "\\\n", "")
			examples = append(examples, []string{"sh", "-c", command + ` "$@"`, "job"})
		}
	}

	for _, words := range examples {
		for i := range words {
			words[i] = expression.ReplaceAllString(words[i], daily)
		}
		job := printedScript{wrapper: words, options: []string{"-c"}, code: "echo runs"}
		sidecar := sidecartest.Start(t)
		job.start(t, sidecar, []string{"sh"}).WantExit(0, "runs")
		job.start(t, sidecar, []string{"sh"}).WantExit(exitLateSkip, "--max-delay")
	}
}

// The job starts hours after its tick, as a retry does. The schedule's zone is not UTC.
func TestAdviceToTakeTheDateFromTheTick(t *testing.T) {
	t.Parallel()
	variable := findAll(t, "docs/expressions.md", "`(\\w+)` gives the tick in UTC")[0][1]

	tick := time.Now().UTC().Add(-20 * time.Hour).Truncate(time.Hour)
	cron := fmt.Sprintf("CRON_TZ=Asia/Tokyo 0 %d * * *", tick.Add(9*time.Hour).Hour())
	job := start(t, sidecartest.Start(t), sidecartest.Binary(t), "exec", "--cron", cron, "billing", "--", "printenv", variable)
	verify.Equal(t, "the job's output", job.WantExit(0).Stdout.String(), tick.Format(time.RFC3339)+"\n")
}

func TestSlidingWindowEndsAfterKeep(t *testing.T) {
	t.Parallel()
	line := findAll(t, recipesPage, `(?m)^locksidecar exec .*--keep 10m .*`)[0][0]
	term := newTerminal(t, sidecartest.Start(t))
	works := func(line string) bool {
		return strings.Contains(term.start(line).WantExit(0).Stdout.String(), "working")
	}

	verify.Equal(t, "the first start works", works(line), true)
	verify.Equal(t, "the second start works", works(line), false)

	short := strings.NewReplacer("10m", "1s", " cache ", " other ").Replace(line)
	verify.Equal(t, "the first start with a short window works", works(short), true)
	verify.Eventually(t, "a later start works", func() bool { return works(short) })
}
