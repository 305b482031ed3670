package docs

import "testing"

// releasedTargets are named by the errors, help, alerts, charts, examples and client packages of
// released versions. Releases print problems.md and both pages named install.md as URLs, so those
// must stay. The compatibility suite checks the anchors of docs/problems.md.
var releasedTargets = []string{
	"charts/locksidecar/README.md#values",
	"clients/node/index.d.ts",
	"clients/python/README.md#schedules",
	"docs/api.md#lost-locks",
	"docs/api.md#timeouts",
	"docs/chart.md#admission-checks",
	"docs/chart.md#change-the-store",
	"docs/chart.md#leases-as-the-store",
	"docs/chart.md#multiple-stores",
	"docs/chart.md#native-or-classic",
	"docs/chart.md#short-lived-credentials",
	"docs/commands.md",
	"docs/compatibility.md",
	"docs/config.md",
	"docs/deploy/hosts.md#docker-compose",
	"docs/deploy/hosts.md#systemd",
	"docs/deploy/install.md#client-libraries",
	"docs/deploy/kubernetes.md",
	"docs/deploy/kubernetes.md#uninstall",
	"docs/deploy/kustomize.md#move-to-the-chart",
	"docs/deploy/pods.md#native-or-classic",
	"docs/deploy/release-on-exit.md#without-the-injector",
	"docs/deploy/stores/leases.md#commands-outside-the-cluster",
	"docs/deploy/stores/leases.md#outages-and-ttl",
	"docs/deploy/stores/leases.md#permissions",
	"docs/deploy/stores/postgres.md",
	"docs/deploy/stores/postgres.md#logical-replication",
	"docs/deploy/stores/postgres.md#set-up",
	"docs/deploy/stores/redis.md#a-server-that-is-already-in-use",
	"docs/deploy/stores/redis.md#change-or-turn-off-the-restart-guard",
	"docs/deploy/stores/redis.md#compatible-servers",
	"docs/deploy/stores/redis.md#managed-services",
	"docs/deploy/stores/redis.md#replace-a-server-without-downtime",
	"docs/deploy/stores/redis.md#replica-acknowledgement",
	"docs/deploy/stores/redis.md#restart-guard",
	"docs/deploy/stores/redis.md#sentinel",
	"docs/deploy/stores/zookeeper.md#permissions",
	"docs/every.md",
	"docs/exec.md",
	"docs/expressions.md",
	"docs/guarantees.md",
	"docs/guides/container.md",
	"docs/guides/jobs.md",
	"docs/guides/schedule.md",
	"docs/guides/schedule.md#spring",
	"docs/install.md#client-libraries",
	"docs/limits.md#connections",
	"docs/metrics.md",
	"docs/openapi.yaml",
	"docs/operate/operations.md#crash-recovery",
	"docs/operate/operations.md#shutdown",
	"docs/operate/troubleshooting.md#my-lock-was-lost",
	"docs/problems.md",
	"e2e/chart/testdata/app",
	"examples/kubernetes/kustomize",
	"examples/kubernetes/without-chart.yaml",
}

func TestReferencesInReleases(t *testing.T) {
	for _, target := range releasedTargets {
		checkTarget(t, "a released version", target)
	}
}
