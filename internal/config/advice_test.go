package config

import (
	"regexp"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestAdviceNamesOnlyTheSettingsOfTheStoreInUse(t *testing.T) {
	setting := regexp.MustCompile(Prefix + `[A-Z_]+`)
	for kind, family := range map[string]string{
		KindSingle: "REDIS", KindCluster: "REDIS", KindRedlock: "REDIS", KindSentinel: "REDIS|SENTINEL",
		KindEtcd: "ETCD", KindPostgres: "POSTGRES", KindKubernetes: "KUBERNETES",
	} {
		wanted := regexp.MustCompile("^" + Prefix + "(" + family + ")_")
		for _, reason := range []store.Reason{store.ReasonUnavailable, store.ReasonTimeout, store.ReasonAuthFailed} {
			text := Settings{StoreKind: kind}.Advise("failed", reason)
			names := setting.FindAllString(text, -1)
			verify.AtLeast(t, "settings in "+text, len(names), 1)
			for _, name := range names {
				if !wanted.MatchString(name) {
					t.Errorf("advice for %s on %s names %s, want only %s", reason, kind, name, family)
				}
			}
		}
	}
}

func TestAdviceLeavesABetterDescriptionAlone(t *testing.T) {
	s := Settings{StoreKind: KindPostgres}
	const specific = "check LOCKSIDECAR_POSTGRES_SCHEMA"
	verify.Equal(t, "description with a setting", s.Advise(specific, store.ReasonUnavailable), specific)
	const command = "run the SQL that `locksidecar schema` prints"
	verify.Equal(t, "description with a command", s.Advise(command, store.ReasonUnavailable), command)
	verify.Equal(t, "description of a full disk", s.Advise("disk full", store.ReasonWriteRefused), "disk full")
}
