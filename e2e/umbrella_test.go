package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// subchartTemplate is an application with its own account on Leases.
const subchartTemplate = `
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ .Chart.Name }}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ .Chart.Name }}}
data:
  pod: |
    apiVersion: v1
    kind: Pod
    metadata: {name: {{ .Chart.Name }}}
    spec:
      serviceAccountName: {{ .Chart.Name }}
      terminationGracePeriodSeconds: 1
      initContainers: {{- include "locksidecar.container" . | nindent 8 }}
      containers: [{name: app, image: {{ .Values.image }}, imagePullPolicy: Never, command: [sh, -c, sleep 100000]}]
      volumes: {{- include "locksidecar.volumes" . | nindent 8 }}
{{- include "locksidecar.rbac" . }}
{{- include "locksidecar.leasePolicy" . }}
`

// umbrellaChart writes a chart whose subcharts depend on the library chart in the given directory.
func (s *scenario) umbrellaChart(library string, subcharts ...string) string {
	s.Helper()
	dir := s.TempDir()
	repository, tag, _ := strings.Cut(s.images.sidecar, ":")
	files := map[string]string{"Chart.yaml": "apiVersion: v2\nname: shop\nversion: 1.0.0\ndependencies:\n"}

	for _, name := range subcharts {
		path := "charts/" + name
		verify.NoError(s, os.CopyFS(filepath.Join(dir, path, "charts/locksidecar-lib"), os.DirFS(library)))
		verify.NoError(s, os.Mkdir(filepath.Join(dir, path, "templates"), 0o755))
		files["Chart.yaml"] += "- {name: " + name + ", version: 1.0.0}\n"
		files[path+"/templates/app.yaml"] = subchartTemplate
		files[path+"/Chart.yaml"] = "{apiVersion: v2, name: " + name + ", version: 1.0.0, dependencies: [{name: locksidecar-lib, alias: locksidecar, version: '*'}]}"
		files[path+"/values.yaml"] = fmt.Sprintf(`image: %q
locksidecar:
  image: {repository: %q, tag: %q, pullPolicy: Never}
  locks: {ttl: 10s}
  store: {type: kubernetes, kubernetes: {serviceAccounts: [%s]}}
`, s.images.tools, repository, tag, name)
	}

	for name, text := range files {
		verify.NoError(s, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return dir
}

// startSubchartPod starts the pod that a subchart has rendered. The pod is not part of the
// release, so that it keeps running through an upgrade, like an old pod of a Deployment.
func (h helm) startSubchartPod(name string) {
	h.Helper()
	manifest := filepath.Join(h.TempDir(), "pod.yaml")
	verify.NoError(h, os.WriteFile(manifest, []byte(h.kubectl("get", "configmap", name, "--output=jsonpath={.data.pod}")), 0o600))
	h.kubectl("create", "--filename", manifest)
	verify.NoError(h, h.awaitReady(h.ctx(), h.namespace, name, time.Minute))
}

// The upgrade from the latest release adds a second subchart.
func TestUpgradeOfASubchartKeepsItsLock(t *testing.T) {
	skipIfShort(t)
	h := newHelm(getCluster(t).newScenario(t, "umbrella"))
	curl := func(pod string, args ...string) string {
		t.Helper()
		out, err := h.execute(h.ctx(), h.namespace, pod, "app", append([]string{"curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}"}, args...)...)
		verify.NoError(t, err)
		return out
	}
	const lock = "localhost:5625/locks/report"

	h.installUntilCleanup("shop", h.umbrellaChart(releasedChart(t, "locksidecar-lib"), "api"), nil)
	h.startSubchartPod("api")
	verify.Equal(t, "the status of the first POST", curl("api", "-d", "wait=30s", lock), "201")

	h.run("upgrade", "shop", h.umbrellaChart("../charts/locksidecar-lib", "api", "worker"))
	h.startSubchartPod("worker")
	verify.Equal(t, "the status of a POST that waits for two TTLs", curl("worker", "-d", "wait=20s", lock), "409")
	verify.Equal(t, "the status of the holder's DELETE", curl("api", "-X", "DELETE", lock), "204")
	verify.Equal(t, "the status of a POST after that", curl("worker", "-d", "wait=20s", lock), "201")
}
