package health_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/locksidecar/locksidecar/internal/sidecar/health"
	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/store/redlock"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const acceptedChecks = "LOCKSIDECAR_ACCEPTED_CHECKS"

// visibility says where a warning appears.
type visibility struct{ strict, status, metric, log bool }

func TestAcceptedChecks(t *testing.T) {
	replicas := diagnosis.Warning{Check: diagnosis.CheckReplicas, Message: "danger", Unsafe: true}
	unverified := diagnosis.Warning{Check: diagnosis.CheckReplicas, Message: "danger", Unverified: true}
	stopping := diagnosis.Warning{Check: diagnosis.CheckReplicas, Message: "danger", Unsafe: true, StopsLocks: true}
	role := diagnosis.Warning{Check: diagnosis.CheckRole, Message: "danger", Unsafe: true}
	everywhere := visibility{strict: true, status: true, metric: true, log: true}

	for name, tc := range map[string]struct {
		warning      diagnosis.Warning
		accepted     string
		want         visibility
		namesSetting bool
	}{
		"accepted":                {replicas, diagnosis.CheckReplicas, visibility{}, false},
		"another check":           {replicas, diagnosis.CheckPersistence, everywhere, true},
		"unverified":              {unverified, "", visibility{status: true, metric: true, log: true}, true},
		"unverified and accepted": {unverified, diagnosis.CheckReplicas, visibility{}, false},
		"stops locks":             {stopping, diagnosis.CheckReplicas, everywhere, false},
		"wrong address":           {role, diagnosis.CheckRole, everywhere, false},
	} {
		for topology, open := range map[string]func() store.Store{
			"one server": func() store.Store { return newServer(tc.warning) },
			"quorum": func() store.Store {
				return redlock.New(redlock.Config{Nodes: []store.Store{newServer(tc.warning), newServer(), newServer()}})
			},
		} {
			t.Run(name+", "+topology, func(t *testing.T) {
				verify.InVirtualTime(t, func(t *testing.T) {
					var log bytes.Buffer
					m := health.NewMonitor(open(), store.MaxRequestTimeout, slog.New(slog.NewTextHandler(&log, nil)))
					m.Accepted = []string{tc.accepted}
					defer m.Close()

					strict := fmt.Sprint(m.RequireSafe(t.Context()))
					status := fmt.Sprint(wantStatus(t, m, ""))
					synctest.Wait()

					shows := func(text string) bool {
						shown := strings.Contains(text, tc.warning.Message)
						verify.Equal(t, text+" names the setting", strings.Contains(text, acceptedChecks), shown && tc.namesSetting)
						return shown
					}
					got := visibility{shows(strict), shows(status), m.Warnings()[tc.warning.Check], shows(log.String())}
					verify.Equal(t, "visibility", got, tc.want)
				})
			})
		}
	}
}

func TestDangerIsLoggedAfterItWasUnverified(t *testing.T) {
	verify.InVirtualTime(t, func(t *testing.T) {
		s := newServer(diagnosis.Warning{Check: diagnosis.CheckEviction, Unverified: true})
		m, log := start(t, s)

		s.report.Store(&diagnosis.Report{Warnings: []diagnosis.Warning{{Check: diagnosis.CheckEviction, Unsafe: true}}})
		m.CheckNow(t.Context())
		verify.Equal(t, "logged warnings", strings.Count(log.String(), "check=eviction"), 2)
		verify.Equal(t, "unverified warnings", strings.Count(log.String(), "unverified=true"), 1)
	})
}

func TestFailedCheckNeedsAVerifiedWarningOfTheCheck(t *testing.T) {
	for name, tc := range map[string]struct {
		warning diagnosis.Warning
		want    bool
	}{
		"about locks":   {diagnosis.Warning{Check: diagnosis.CheckPersistence, Unsafe: true}, true},
		"about records": {diagnosis.Warning{Check: diagnosis.CheckPersistence, RecordsOnly: true}, true},
		"unverified":    {diagnosis.Warning{Check: diagnosis.CheckPersistence, Unverified: true}, false},
		"another check": {diagnosis.Warning{Check: diagnosis.CheckEviction, Unsafe: true}, false},
	} {
		m := health.NewMonitor(newServer(tc.warning), store.MaxRequestTimeout, slog.New(slog.DiscardHandler))
		got, err := m.FirstFailed(t.Context(), diagnosis.CheckReplicas, diagnosis.CheckPersistence)
		verify.NoError(t, err)
		verify.Equal(t, "persistence fails with the warning "+name, got == diagnosis.CheckPersistence, tc.want)
	}
}
