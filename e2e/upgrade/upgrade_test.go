package upgrade

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestUpgrades(t *testing.T) {
	c := startCluster(t)
	for name, extraEnv := range extraEnvs {
		for _, tool := range tools {
			run := func(test string, f func(*testing.T, cluster, deployTool, string)) {
				t.Run(test+"/"+name+"/"+tool.name, func(t *testing.T) {
					t.Parallel()
					f(t, c, tool, extraEnv)
				})
			}

			run("latest release", plainUpgradeOfTheLatestRelease)
			if name != "none" && !tool.serverSide { // server-side apply could not install a name twice
				run("printed steps", printedSteps)
				run("without the steps", withoutTheSteps)
				if tool.helm != "" {
					run("steps after a failure", stepsAfterAFailure)
				}
			}
		}
	}

	for _, apply := range []string{"kubectl apply", "kubectl apply --server-side"} {
		t.Run("latest release/Kustomize/"+apply, func(t *testing.T) {
			t.Parallel()
			plainUpgradeOfTheComponent(t, c, apply)
		})
	}
}

var extraEnvs = map[string]string{
	"none":      `{LOCKSIDECAR_MAX_HELD: "2000"}`, // overrides nothing
	"override":  `{LOCKSIDECAR_KEY_PREFIX: "shop:", LOCKSIDECAR_LOG_LEVEL: debug, LOCKSIDECAR_MAX_HELD: "2000"}`,
	"reference": `{LOCKSIDECAR_KEY_PREFIX: "$(LOCKSIDECAR_KEY_PREFIX)shop:"}`,
}

// The manual's commands.
const (
	helmInstall  = "helm install shop ./shop"
	helmUpgrade  = "helm upgrade shop ./shop"
	helmRollback = "helm rollback shop REVISION"
)

// deployTool is a way to deploy a chart.
type deployTool struct {
	name          string
	installedWith string // the version of Helm
	helm          string // the version for later commands
	serverSide    bool
}

var tools = []deployTool{
	{name: "Helm 3", installedWith: "helm3", helm: "helm3"},
	{name: "Helm 4 after Helm 3", installedWith: "helm3", helm: "helm4"},
	{name: "Helm 4", installedWith: "helm4", helm: "helm4", serverSide: true},
	{name: "kubectl apply"},
}

// adapt fills in the revision. For kubectl, it replaces Helm's commands.
func (tool deployTool) adapt(script string) string {
	if tool.helm != "" {
		return strings.ReplaceAll(script, "REVISION", "1")
	}
	return strings.NewReplacer(
		helmInstall, "helm template shop ./shop | tee first.yaml | kubectl apply -f -",
		helmUpgrade, "helm template shop ./shop | kubectl apply -f -",
		helmRollback, "kubectl apply -f first.yaml",
	).Replace(script)
}

const deployment = `apiVersion: apps/v1
kind: Deployment
metadata: {name: worker}
spec:
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec:
      initContainers:
        {{- include "locksidecar.container" . | nindent 8 }}
        {{- include "locksidecar.binContainer" . | nindent 8 }}
      containers:
        - name: app
          image: app:1
          env: {{- include "locksidecar.appEnv" . | nindent 12 }}
          volumeMounts: {{- include "locksidecar.binMount" . | nindent 12 }}
      volumes: {{- include "locksidecar.volumes" . | nindent 8 }}
`

// installChart installs an application with the library chart of a commit.
func (c cluster) installChart(t *testing.T, tool deployTool, commit, extraEnv string) terminal {
	t.Helper()
	term := c.newTerminal(t)
	term.save("shop/Chart.yaml", `{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: locksidecar-lib, alias: locksidecar, version: "*"}]}`)
	term.save("shop/templates/worker.yaml", deployment)
	term.save("shop/values.yaml", `locksidecar:
  bin: true
  redis: {addresses: ["redis:6379"], existingSecret: redis, restartGuard: 30s}
  locks: {keyPrefix: "lock:$(POD_NAMESPACE):"}
  extraEnv: `+extraEnv)

	term.useLibraryChart(commit)
	term.run(tool.installedWith, tool.adapt(helmInstall))
	return term
}

func (term terminal) useLibraryChart(commit string) {
	term.Helper()
	term.copySource(commit, "charts/locksidecar-lib", "shop/charts/locksidecar-lib")
}

// lastWithDuplicates is the last release that rendered an overridden variable twice.
var lastWithDuplicates = sidecartest.ReleaseOf("0.9.11").Commit

// printedBlock returns the code block of the upgrade page that has the command.
func printedBlock(t *testing.T, command string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/upgrading.md")
	verify.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], command) {
			return block[1]
		}
	}
	t.Fatalf("the upgrade page has no block with %q", command)
	return ""
}

func printedSteps(t *testing.T, c cluster, tool deployTool, extraEnv string) {
	upgrade, rollback := printedBlock(t, helmUpgrade), printedBlock(t, helmRollback)
	newInstallation := c.installChart(t, tool, workingTree, extraEnv)

	term := c.installChart(t, tool, lastWithDuplicates, extraEnv)
	term.run("", "kubectl scale deployment/worker --replicas=7") // as an autoscaler does
	term.useLibraryChart(workingTree)
	term.keepsSettings(tool.helm, tool.adapt(upgrade))
	term.wantPodOf(newInstallation)
	verify.Equal(t, "replicas after the upgrade", *term.worker().Spec.Replicas, 7)

	term.keepsSettings(tool.helm, tool.adapt(rollback))
	term.wantPodOf(c.installChart(t, tool, lastWithDuplicates, extraEnv))

	// The page advises the rollback's deletion for the upgrade of a workload that cannot be paused.
	term.keepsSettings(tool.helm, tool.adapt(strings.Replace(rollback, helmRollback, helmUpgrade, 1)))
	term.wantPodOf(newInstallation)
}

// failingHook makes Helm fail after it has changed the Deployment.
const failingHook = `{apiVersion: v1, kind: ConfigMap, metadata: {name: INVALID, annotations: {helm.sh/hook: post-upgrade}}}`

// Helm computes its next patch from the last successful revision, which still has the name twice.
func stepsAfterAFailure(t *testing.T, c cluster, tool deployTool, extraEnv string) {
	rollback := printedBlock(t, helmRollback)
	for _, upgrade := range []string{printedBlock(t, helmUpgrade), strings.Replace(rollback, helmRollback, helmUpgrade, 1)} {
		term := c.installChart(t, tool, lastWithDuplicates, extraEnv)
		term.useLibraryChart(workingTree)
		term.save("shop/templates/hook.yaml", failingHook)
		term.keepsSettings(tool.helm, mustFail(upgrade)+"rm shop/templates/hook.yaml\n"+upgrade)

		// The first rollback names an invalid revision.
		term.keepsSettings(tool.helm, mustFail(rollback)+tool.adapt(rollback))
	}
}

func mustFail(script string) string { return "if " + script + "then exit 1; fi\n" }

// withoutTheSteps is the control: it shows each fault that the page warns of.
func withoutTheSteps(t *testing.T, c cluster, tool deployTool, extraEnv string) {
	term := c.installChart(t, tool, lastWithDuplicates, extraEnv)
	prefixAfter := func(command string) string {
		t.Helper()
		term.run(tool.helm, tool.adapt(command))
		return term.settings(term.worker().Spec.Template)[keyPrefix]
	}
	own := prefixAfter("true")
	verify.Contains(t, "the installed prefix", own, "shop:")

	term.useLibraryChart(workingTree)
	verify.Equal(t, "the prefix after a plain upgrade", prefixAfter(helmUpgrade), "")
	verify.Equal(t, "the prefix after the next upgrade", prefixAfter(helmUpgrade), own)
	if got := prefixAfter(helmRollback); got == own {
		t.Errorf("the prefix after a plain rollback = %q, want another", got)
	}
}

// If this fails, the next release needs another rendering, or a step on the upgrade page.
func plainUpgradeOfTheLatestRelease(t *testing.T, c cluster, tool deployTool, extraEnv string) {
	latest := sidecartest.LatestRelease().Commit
	term := c.installChart(t, tool, latest, extraEnv)

	term.useLibraryChart(workingTree)
	term.keepsSettings(tool.helm, tool.adapt(helmUpgrade))
	term.wantPodOf(c.installChart(t, tool, workingTree, extraEnv))

	term.keepsSettings(tool.helm, tool.adapt(helmRollback))
	term.wantPodOf(c.installChart(t, tool, latest, extraEnv))
}

// kustomization has settings in the ConfigMap and in a patch, as the manual advises.
const kustomization = `resources: [worker.yaml]
components: [locksidecar]
configMapGenerator:
  - name: locksidecar
    literals: ["LOCKSIDECAR_REDIS_ADDRS=redis:6379", "LOCKSIDECAR_KEY_PREFIX=shop:"]
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: worker}
      spec: {template: {spec: {initContainers: [{name: locksidecar, env: [{name: LOCKSIDECAR_METRIC_KEYS, value: leader}]}]}}}
`

const labelledDeployment = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
  labels: {locksidecar.io/inject: "true"}
  annotations: {locksidecar.io/bin: "true"}
spec:
  selector: {matchLabels: {app: worker}}
  template:
    metadata: {labels: {app: worker}}
    spec: {containers: [{name: app, image: "app:1"}]}
`

func plainUpgradeOfTheComponent(t *testing.T, c cluster, apply string) {
	apply += " -k ."
	install := func(commit string) terminal {
		term := c.newTerminal(t)
		term.save("kustomization.yaml", kustomization)
		term.save("worker.yaml", labelledDeployment)
		term.copySource(commit, "kustomize/locksidecar", "locksidecar")
		term.run("", apply)
		return term
	}

	term := install(sidecartest.LatestRelease().Commit)
	verify.Equal(t, "the installed prefix", term.settings(term.worker().Spec.Template)[keyPrefix], "shop:")

	term.copySource(workingTree, "kustomize/locksidecar", "locksidecar")
	term.keepsSettings("", apply)
	term.wantPodOf(install(workingTree))
}
