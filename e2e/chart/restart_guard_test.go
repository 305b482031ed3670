package charttest

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const guardChangeSteps = "docs/deploy/stores/redis.md#change-or-turn-off-the-restart-guard"

func guarded(guard string) values { return minimal().with("redis.restartGuard", guard) }

func TestNotesOnChangedRestartGuard(t *testing.T) {
	const crash = "NEW PODS WITH ANOTHER VALUE DO NOT START"
	const stillObeyed = "keep obeying"
	redlock := func(guard string) values { return ciValues(t)["redlock"].with("redis.restartGuard", guard) }
	inEnv := func(guard string) values {
		return guarded("45s").with("extraEnv.LOCKSIDECAR_REDIS_RESTART_GUARD", guard)
	}
	named := func(guard string) values {
		return leases().with("stores.a.addresses", []any{"a:6379"}).with("stores.a.restartGuard", guard)
	}

	for name, tt := range map[string]struct {
		before, after values
		want          string
	}{
		"longer":               {guarded("30s"), guarded("2m"), crash},
		"shorter":              {guarded("1m 30s"), guarded("1m"), crash},
		"in extraEnv":          {inEnv("30s"), inEnv("45s"), crash},
		"in a named store":     {named("30s"), named("2m"), crash},
		"Redlock's default":    {redlock(""), redlock("2m"), crash},
		"to Redlock's default": {redlock("2m"), redlock(""), crash},
		"step 1":               {guarded("30s"), guarded("0s"), stillObeyed},
		"omitted":              {guarded("30s"), minimal(), stillObeyed},
		"step 3":               {guarded("0s"), guarded("2m"), ""},
		"step 4":               {guarded("2m"), guarded("2m").with("locks.ttl", "2m"), ""},
		"turned on":            {minimal(), guarded("30s"), ""},
		"another unit":         {guarded("60s"), guarded("1m"), ""},
		"another database":     {guarded("30s"), guarded("2m").with("redis.db", 1), ""},
	} {
		files, err := helm(chartDir, tt.after, kube, install(t, chartDir, tt.before)...)
		verify.NoError(t, err)

		notes := files[notesFile]
		verify.Contains(t, name+": the notes", notes, guardChangeSteps)
		for _, text := range []string{crash, stillObeyed} {
			if want := text == tt.want; strings.Contains(notes, text) != want {
				t.Errorf("%s: got notes\n%s\nwant %q in them: %t", name, notes, text, want)
			}
		}
	}
}

func TestNotesSayThatRestartGuardRefusesLongerTTLs(t *testing.T) {
	for _, v := range []values{minimal(), guarded("30s")} {
		notes := helmTemplate(t, loadChart(t, chartDir), v)[notesFile]
		verify.Contains(t, "the notes", strings.Join(strings.Fields(notes), " "), "longer TTL are refused")
	}
}

func TestLongerTTLLeadsToStepsOnlyIfRestartGuardLimitsIt(t *testing.T) {
	const maxTTL = "extraEnv.LOCKSIDECAR_MAX_TTL"
	for name, tt := range map[string]struct {
		v    values
		want bool
	}{
		"the restart guard":       {guarded("30s"), true},
		"a maximum":               {minimal().with(maxTTL, "30s"), false},
		"a maximum below a guard": {guarded("1h").with(maxTTL, "30s"), false},
	} {
		denied := installed(t, tt.v).create(t, pod(t, "", "ttl", "2m")).denied
		_, refused := helm(chartDir, tt.v.with("locks.ttl", "2m"), kube)
		for _, err := range []error{denied, refused} {
			if err == nil || !strings.Contains(err.Error(), "30s") || strings.Contains(err.Error(), guardChangeSteps) != tt.want {
				t.Errorf("%s: error = %v, want the maximum of 30s, with the steps: %t", name, err, tt.want)
			}
		}
	}
}
