package e2e

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// alsoIn returns chart values that extend the scenario's release to another namespace.
func (s *scenario) alsoIn(other *scenario) []string {
	namespaces := "{" + s.namespace + "," + other.namespace + "}"
	return []string{
		"store.kubernetes.namespaces=" + namespaces,
		"injector.namespaceSelector.matchExpressions[0].values=" + namespaces,
	}
}

// One release serves two namespaces, which run the same CronJob.
func TestNamespacesKeepTheirOwnLeases(t *testing.T) {
	skipIfShort(t)
	staging := getCluster(t).newScenario(t, "staging")
	production := staging.newScenario(t, "production")
	staging.loadExampleImages()
	h := installForLeases(staging, staging.newScenario(t, "teams-release"), append(staging.alsoIn(production), leasesPerNamespace)...)
	h.run("test", staging.namespace, "--timeout", "2m")

	for _, s := range []*scenario{staging, production} {
		s.apply("cronjob.yaml")
		s.createJob("nightly-report", "report", 1)
		s.awaitJobNamed("report")
		s.awaitLog("nightly-report", "reporting with fencing token", 1)
	}

	production.startInjected("holder", production.worker("-bind", "-ttl=30s"))
	production.await(time.Minute, "the holder has the lock", eventFrom(journal.Enter, "holder", time.Time{}))
	h.scenario = production
	lease := "lease/" + staging.namespace + "-job"
	out, err := h.try(h.kubectlProgram(), "delete", lease, "--as=system:serviceaccount:"+staging.namespace+":default")
	if err == nil || !strings.Contains(out, "forbidden") {
		t.Errorf("deleting production's Lease as staging's account returned %v, want it to be forbidden:\n%s", err, out)
	}
	verify.Contains(t, "production's Lease", h.kubectl("get", lease), production.namespace+"/holder")
}

// Two namespaces share the Leases in the release's namespace. A pod that starts after
// the upgrade must wait for a holder that started before it.
func TestUpgradeKeepsLeases(t *testing.T) {
	skipIfShort(t)
	before := getCluster(t).newScenario(t, "before")
	after := before.newScenario(t, "after")
	h := installChartForLeases(releasedChart(t, "locksidecar"), before, before.newScenario(t, "upgrade-release"), before.alsoIn(after)...)
	before.startInjected("holder", before.worker("-bind", "-ttl=10s"))
	before.await(time.Minute, "the holder has the lock", eventFrom(journal.Enter, "holder", time.Time{}))

	// The new TTL shows when the upgrade has taken effect.
	notes := h.run("upgrade", before.namespace, "../charts/locksidecar", "--reuse-values", "--set", "locks.ttl=1m")
	if strings.Contains(notes, "has changed") {
		t.Errorf("got notes\n%s\nwant no warning about a changed store", notes)
	}
	after.awaitInjection("1m")
	upgraded := time.Now()

	after.startInjected("waiter", after.worker("-bind", "-ttl=10s"))
	after.await(time.Minute, "the waiter has started", eventFrom(journal.Start, "waiter", time.Time{}))
	after.awaitQueued("waiter")
	before.await(time.Minute, "the holder has renewed its lock for a whole TTL", eventFrom(journal.Beat, "holder", upgraded.Add(10*time.Second)))
	verify.Contains(t, "the Leases of the release's namespace", h.kubectl("get", "leases"), before.namespace+"/holder")

	before.deletePod("holder", nil)
	enter := after.await(time.Minute, "the waiter has the lock", eventFrom(journal.Enter, "waiter", time.Time{}))
	if holds := journal.Holds(before.events()); len(holds) != 1 || enter.At.Before(holds[0].To) || enter.Fence <= holds[0].Fence {
		t.Errorf("want one hold before the waiter's, got the journals\n%s\nand\n%s", before.transcript(), after.transcript())
	}
}

// releasedChart extracts a chart of the latest release, and returns its directory.
func releasedChart(t *testing.T, name string) string {
	t.Helper()
	return filepath.Join(extractRelease(t, "charts"), "charts", name)
}

// extractRelease extracts a path of the latest release, and returns the root of that checkout.
func extractRelease(t *testing.T, path string) string {
	t.Helper()
	commit := sidecartest.LatestRelease().Commit
	dir := t.TempDir()
	extract := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c",
		`git -c safe.directory="$PWD" archive "$0" "$1" | tar -x -C "$2"`, commit, path, dir)
	extract.Dir = ".."
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("cannot extract %q from %s; use a full clone: %v\n%s", path, commit, err, out)
	}
	return dir
}
