package upgrade

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestUpgrades(t *testing.T) {
	c := startCluster(t)
	for _, tool := range tools {
		for name, extraEnv := range extraEnvs {
			t.Run("library chart/"+name+"/"+tool.name, func(t *testing.T) {
				t.Parallel()
				upgradeOfTheLibraryChart(t, c, tool, extraEnv)
			})
		}
	}

	for _, apply := range []string{"kubectl apply", "kubectl apply --server-side"} {
		t.Run("Kustomize/"+apply, func(t *testing.T) {
			t.Parallel()
			upgradeOfTheComponent(t, c, apply)
		})
	}
}

var extraEnvs = map[string]string{
	"none":     `{LOCKSIDECAR_MAX_HELD: "2000"}`, // overrides nothing
	"override": `{LOCKSIDECAR_KEY_PREFIX: "shop:", LOCKSIDECAR_LOG_LEVEL: debug, LOCKSIDECAR_MAX_HELD: "2000"}`,
}

const (
	helmInstall  = "helm install shop ./shop"
	helmUpgrade  = "helm upgrade shop ./shop"
	helmRollback = "helm rollback shop 1"
)

// deployTool is a way to deploy a chart.
type deployTool struct {
	name          string
	installedWith string // the version of Helm
	helm          string // the version for later commands
}

var tools = []deployTool{
	{name: "Helm 3", installedWith: "helm3", helm: "helm3"},
	{name: "Helm 4 after Helm 3", installedWith: "helm3", helm: "helm4"},
	{name: "Helm 4", installedWith: "helm4", helm: "helm4"},
	{name: "kubectl apply"},
}

// adapt replaces Helm's commands if the tool is kubectl.
func (tool deployTool) adapt(script string) string {
	if tool.helm != "" {
		return script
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

// If this fails, the next release needs another rendering, or a step on the upgrade page.
func upgradeOfTheLibraryChart(t *testing.T, c cluster, tool deployTool, extraEnv string) {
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

func upgradeOfTheComponent(t *testing.T, c cluster, apply string) {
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
