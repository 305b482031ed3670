package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/e2e/journal"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	upgradePage = "../docs/operate/upgrading.md"

	pageRepository    = "registry.example.com/locksidecar"
	defaultRepository = "ghcr.io/locksidecar/locksidecar"

	exitAnnotation = "locksidecar.io/release-on-exit"
	binAnnotation  = "locksidecar.io/bin"

	// newSuffix marks the version of the working tree's binary and image. The source declares the
	// latest release's version until the next release is prepared.
	newSuffix = "-next"

	// noTrace keeps the shell's trace out of a script's output.
	noTrace = "{ set +x; } 2>/dev/null\n"
)

// The installations take turns, because the injector of each serves the whole cluster.
func TestUpgradeAsDocumented(t *testing.T) {
	skipIfShort(t)

	t.Run("production", func(t *testing.T) {
		u := newUpgrader(t, "upgrade-production", pageRepository)
		u.others = append(u.others, "shared")
		defer u.cleanUp()
		u.installFromOldGuide("")

		u.phase("the changelog's steps", u.prepareWorkloads, u.oldVersion)
		u.phase("a wrong value", u.upgradeWithWrongValue, u.oldVersion)
		revision := u.currentRevision()
		u.phase("the upgrade", u.upgrade, u.oldVersion, u.newVersion)
		u.phase("the exit of one container", u.deletePodWithSharedLock, u.newVersion)
		u.phase("the rollback", func() { u.rollBackTo(revision) }, u.newVersion, u.oldVersion)
	})

	t.Run("a full cache", func(t *testing.T) {
		u := newUpgrader(t, "upgrade-cache", pageRepository)
		u.others = append(u.others, "shared")
		defer u.cleanUp()
		u.fillCache()
		u.installFromOldGuide("extraEnv: {" + checksSetting + ": eviction}")

		u.evictingPhase("the changelog's steps", u.prepareWorkloads, u.oldVersion)
		revision := u.currentRevision()
		u.evictingPhase("the upgrade", u.upgrade, u.oldVersion, u.newVersion)
		u.evictingPhase("the end of the accepted check", u.stopAcceptingEviction, u.newVersion)
		u.evictingPhase("the step before the rollback", u.acceptEviction, u.newVersion)
		u.evictingPhase("the rollback", func() { u.rollBackTo(revision) }, u.newVersion, u.oldVersion)
	})

	t.Run("only an address", func(t *testing.T) {
		u := newUpgrader(t, "upgrade-address", defaultRepository)
		defer u.cleanUp()
		u.installWithAddress()

		revision := u.currentRevision()
		u.phase("the upgrade", u.upgrade, u.oldVersion, u.newVersion)
		u.phase("the rollback", func() { u.rollBackTo(revision) }, u.newVersion, u.oldVersion)
	})

	t.Run("a Redis user", func(t *testing.T) {
		u := newUpgrader(t, "upgrade-user", defaultRepository)
		defer u.cleanUp()
		u.installWithUser()

		u.phase("the upgrade", u.upgradeWorker, u.oldVersion, u.newVersion)
	})
}

// upgrader is an operator with a second checkout, which has the latest release.
type upgrader struct {
	operator
	old                    operator
	oldVersion, newVersion string
	repository             string
	versions               map[string]string // of each sidecar so far, by the name of its pod

	// The page's blocks restart the Deployment "worker". These keep their sidecars meanwhile.
	others []string
}

func newUpgrader(t *testing.T, name, repository string) upgrader {
	t.Helper()
	o := newOperator(newRedisReader(t, name))
	old := o
	old.workDir = extractRelease(t, ".")
	o.run("cp password '" + old.workDir + "'")

	chart := o.run("helm show chart charts/locksidecar")
	return upgrader{
		operator:   o,
		old:        old,
		oldVersion: sidecartest.LatestRelease().Version,
		newVersion: o.submatch(chart, `(?m)^appVersion: (.*)$`) + newSuffix,
		repository: repository,
		versions:   map[string]string{},
		others:     []string{"exec", "late"},
	}
}

func (u upgrader) all() []string { return slices.Concat(u.others, []string{"worker"}) }

func deploymentArguments(names []string) string {
	return "deployment/" + strings.Join(names, " deployment/")
}

func (u upgrader) cleanUp() {
	u.run("kubectl delete --ignore-not-found --cascade=foreground secret/locksidecar-redis " + deploymentArguments(u.all()) + uninstallChart + deleteMonitoringCRDs)
}

func (u upgrader) oldGuide() string {
	return filepath.Join(u.old.workDir, "docs/deploy/production.md")
}

func (u upgrader) pushOldImage() {
	u.old.run(strings.ReplaceAll(u.blocks(u.oldGuide(), "## 2. Push the image")[0], pageRepository, u.repository))
}

func (u upgrader) installFromOldGuide(moreValues string) {
	u.pushOldImage()
	u.old.addValues(u.oldGuide(), "## 3. Choose the values")
	u.old.run("echo '" + moreValues + "' >>values.yaml")
	u.old.run(u.blocks(u.oldGuide(), "## 4. Install")[0])

	u.startProductionWorkers()
	u.old.turnOnAlerts(u.oldGuide())
}

func (u upgrader) installWithAddress() {
	u.installOldChart("")
	u.startWorkers(map[string]string{exitAnnotation: ""})
}

// installWithUser gives the Redis user only the rules that the old manual requires.
func (u upgrader) installWithUser() {
	u.installOldChart("--set redis.existingSecret=locksidecar-redis,redis.usernameKey=username")
	page := filepath.Join(u.old.workDir, "docs/deploy/stores/redis-administration.md")
	u.enterInRedisCLI(strings.Replace(u.firstACLCommand(page), "PASSWORD", redisPassword, 1))
	u.run(`for namespace in locksidecar default; do
		kubectl create secret generic locksidecar-redis --namespace $namespace --from-file=password --from-literal=username=locksidecar
	done`)

	u.startWorkers(nil)
}

// installOldChart removes the password of Redis's default user. The image keeps its default
// name, so the nodes get it under that name.
func (u upgrader) installOldChart(flags string) {
	u.run(u.cli(`CONFIG SET requirepass ""`))
	u.pushOldImage()
	u.old.run("helm install locksidecar charts/locksidecar --namespace locksidecar --create-namespace --set 'redis.addresses={" + u.redis + "}' " + flags)
	u.awaitInjection("30s")
}

// startWorkers returns after each worker has had a turn, and so after the restart guard's first pause.
func (u upgrader) startWorkers(lateAnnotations map[string]string) {
	home := u.inNamespace(u.home)
	home.deployTurns("worker", curlTurns, nil)
	home.deployTurns("late", curlTurns, lateAnnotations)
	home.deployTurns("exec", execTurns, map[string]string{binAnnotation: "true"})
	u.awaitVersion(u.oldVersion, u.all()...)
}

func (u upgrader) firstACLCommand(page string) string {
	u.Helper()
	text, err := os.ReadFile(page)
	verify.NoError(u.T, err)
	return u.submatch(string(text), `(?m)^(ACL SETUSER .*)$`)
}

func (u upgrader) enterInRedisCLI(command string) {
	u.Helper()
	reply := u.run(noTrace + "redis-cli -e -h " + u.redisHost + " <<'END'\n" + command + "\nEND")
	verify.Equal(u.T, "the reply to "+command, reply, "OK\n")
}

// upgradeBlock gives make the version that the binary reports, in the variable VERSION.
func (u upgrader) upgradeBlock() string {
	block := strings.NewReplacer("VERSION", u.newVersion, pageRepository, u.repository).Replace(u.blocks(upgradePage, "## Upgrade with Helm")[0])
	return "export VERSION=v" + u.newVersion + "\n" + block
}

// A value with which no pod can start ends the procedure before it restarts a workload.
func (u upgrader) upgradeWithWrongValue() {
	const generations = "kubectl get deployments --output=jsonpath={..metadata.generation}"
	before := u.run(generations)
	mistake := strings.Replace(u.upgradeBlock(), "--set-string", "--set resources.burstable.requests.memory=256Mi --set-string", 1)
	u.wantFailure("set +e\n"+mistake, "WARNING: resources.burstable.requests.memory")
	verify.Equal(u.T, "the workloads' generations", u.run(generations), before)
	u.run("helm rollback locksidecar --namespace locksidecar")
}

func (u upgrader) upgradeWorker() {
	if out := u.run(u.upgradeBlock()); strings.Contains(out, "WARNING") {
		u.Errorf("the upgrade printed a warning:\n%s", out)
	}
	u.awaitBothVersions(u.newVersion, u.oldVersion)
}

func (u upgrader) upgrade() {
	u.upgradeWorker()
	workloads := u.run(u.blocks(upgradePage, "## Upgrade with Helm")[1])
	verify.Contains(u.T, "the workloads", workloads, "Deployment default/"+strings.Join(u.all(), "\nDeployment default/")+"\n")

	u.restart(u.others, u.newVersion)
}

func (u upgrader) rollBackTo(revision string) {
	u.run(strings.Replace(u.blocks(upgradePage, "## Roll back")[0], "REVISION", revision, 1))
	u.awaitBothVersions(u.oldVersion, u.newVersion)

	u.restart(u.others, u.oldVersion)
	u.wantNoGuardWarning()
}

// restart replaces the pods of the Deployments. Every pod must then have the version.
func (u upgrader) restart(deployments []string, version string) {
	u.Helper()
	u.run("kubectl rollout restart " + deploymentArguments(deployments))
	u.awaitVersion(version, u.all()...)
}

func (u upgrader) currentRevision() string {
	return u.submatch(u.run("helm status locksidecar --namespace locksidecar"), `(?m)^REVISION: (\d+)$`)
}

// wantNoGuardWarning checks that each sidecar has the guard that Redis has. A sidecar reads
// that guard before its first lock, and would have warned by then.
func (u upgrader) wantNoGuardWarning() {
	for _, pod := range u.awaitTurns(u.all()...) {
		if log := u.sidecarLog(pod.Name); strings.Contains(log, `"check":"restart_guard"`) {
			u.Errorf("the sidecar of %s warned of the restart guard:\n%s", pod.Name, log)
		}
	}
}

// phase runs a step, during which workers of the given versions must hold the lock, one at a time.
func (u upgrader) phase(name string, step func(), versions ...string) {
	u.Helper()
	start := time.Now()
	step()
	u.checkMutualExclusion()
	u.wantNoPauseSince(start)

	holds := u.holdsSince(start)
	counts := map[string]int{}
	for _, hold := range holds {
		counts[u.versionOf(hold)]++
	}
	for _, version := range versions {
		verify.AtLeast(u.T, "the holds of "+version+" during "+name, counts[version], 1)
	}
	u.Logf("%s took %s: holds by version %v, %d handovers between versions, and a longest pause of %s", name,
		time.Since(start).Round(time.Second), counts, u.versionChanges(holds), u.longestPauseSince(start).Round(time.Millisecond))
}

// awaitVersion waits until each pod of the Deployments has had a turn. Each sidecar must report the version.
func (u upgrader) awaitVersion(version string, deployments ...string) {
	u.Helper()
	for _, pod := range u.awaitTurns(deployments...) {
		u.versions[pod.Name] = u.submatch(u.sidecarLog(pod.Name), `"version":"v([^"]+)"`)
		verify.Equal(u.T, "the version of the sidecar in "+pod.Name, u.versions[pod.Name], version)
	}
}

// awaitBothVersions waits until the lock has passed back and forth between "worker" and the other Deployments.
func (u upgrader) awaitBothVersions(ofWorker, ofOthers string) {
	u.Helper()
	start := time.Now()
	u.awaitVersion(ofWorker, "worker")
	u.awaitVersion(ofOthers, u.others...)
	u.eventually(time.Minute, "the lock has passed between the versions four times", func() (bool, string) {
		holds := u.holdsSince(start)
		return u.versionChanges(holds) >= 4, fmt.Sprint(holds)
	})
}

func (u upgrader) versionOf(hold journal.Hold) string {
	u.Helper()
	pod, _, _ := strings.Cut(hold.Worker, ".")
	if u.versions[pod] == "" {
		u.Fatalf("an unknown pod had a turn: %s", hold)
	}
	return u.versions[pod]
}

// versionChanges counts the holds that follow one of another version.
func (u upgrader) versionChanges(holds []journal.Hold) (changes int) {
	u.Helper()
	for i := 1; i < len(holds); i++ {
		if u.versionOf(holds[i]) != u.versionOf(holds[i-1]) {
			changes++
		}
	}
	return changes
}

// submatch returns the pattern's first group, which the text must have.
func (s *scenario) submatch(text, pattern string) string {
	s.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		s.Fatalf("found no %s in:\n%s", pattern, text)
	}
	return match[1]
}
