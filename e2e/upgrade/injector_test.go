package upgrade

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The chart's policies apply to the whole cluster, so these upgrades have a server of their own.
func TestUpgradesOfTheInjector(t *testing.T) {
	const (
		redis   = "--set 'redis.addresses={redis:6379},redis.existingSecret=login,redis.db=3'"
		etcd    = "--set 'store.type=etcd,store.etcd.addresses={etcd:2379},store.etcd.existingSecret=login,store.etcd.usernameKey=user'"
		upgrade = "helm upgrade locksidecar ./chart "
	)

	c := startCluster(t)
	for _, helm := range []string{"helm3", "helm4"} {
		for name, tt := range map[string]struct{ values, script string }{
			"reuse":            {redis, upgrade + "--reuse-values"},
			"reset then reuse": {redis, upgrade + "--reset-then-reuse-values"},
			"etcd":             {etcd, upgrade + "--reset-then-reuse-values"},
		} {
			t.Run(helm+"/"+name, func(t *testing.T) {
				term := c.newTerminal(t)
				term.copySource(sidecartest.LatestRelease().Commit, "charts/locksidecar", "chart")
				install := "helm install locksidecar ./chart --set image.tag=dev " + tt.values
				term.run(helm, install)
				defer term.run(helm, "helm uninstall locksidecar")
				wantID, before := term.injection()

				term.copySource(workingTree, "charts/locksidecar", "chart")
				term.run(helm, tt.script)
				id, sidecar := term.injection()
				verify.Equal(t, "the store ID", id, wantID)
				if diff := cmp.Diff(withoutHook(before), withoutHook(sidecar)); diff != "" {
					t.Errorf("the injected sidecar (-before +after):\n%s", diff)
				}

				term.run(helm, "helm uninstall locksidecar; "+install)
				_, installed := term.injection()
				if diff := cmp.Diff(installed, sidecar); diff != "" {
					t.Errorf("the injected sidecar (-after an installation +after the upgrade):\n%s", diff)
				}
			})
		}
	}
}

// withoutHook returns the lines of each expression, except those of release-on-exit, which 0.10.0 set up
// differently. It trims the closing brackets, which depend on the line that follows.
func withoutHook(sidecar map[string]string) map[string][]string {
	hook := regexp.MustCompile(`LOCKSIDECAR_(RELEASE_ON_EXIT|HOOK_DIR)|locksidecar-(bin|started)`)
	lines := map[string][]string{}
	for name, expression := range sidecar {
		for line := range strings.Lines(expression) {
			if !hook.MatchString(line) {
				lines[name] = append(lines[name], strings.TrimRight(line, ",)]} \n"))
			}
		}
	}
	return lines
}

// injection returns the store ID of the live policy, and the expressions that define its sidecar.
func (term terminal) injection() (storeID string, sidecar map[string]string) {
	term.Helper()
	policy, err := term.client.AdmissionregistrationV1().MutatingAdmissionPolicies().Get(term.Context(), "locksidecar", metav1.GetOptions{})
	verify.NoError(term, err)

	expressions := map[string]string{}
	for _, variable := range policy.Spec.Variables {
		expressions[variable.Name] = variable.Expression
	}
	sidecar = map[string]string{}
	for _, name := range []string{"injected", "volumes", "key_prefix", "redis_secret"} {
		if expressions[name] == "" {
			term.Fatalf("the policy has no variable %s", name)
		}
		sidecar[name] = expressions[name]
	}
	return policy.Labels["locksidecar.io/store"], sidecar
}
