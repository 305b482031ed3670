package charttest

import (
	"slices"
	"strings"
	"testing"
)

const initContainerWarning = "does not wait for the init container migrate"

func TestInitContainerWithUnboundLockCausesWarning(t *testing.T) {
	c := installed(t, minimal())
	for command, want := range map[string]bool{
		"curl -X POST localhost:5625/locks/migration":                 true,
		"url=$LOCKSIDECAR_URL; curl -X POST $url/locks/migration":     true,
		"curl -fsSd wait=1m localhost:5625/locks/migration":           true,
		"wget --post-data= localhost:5625/locks/migration":            true,
		"curl -d renew=false localhost:5625/locks/migration":          true, // a shutdown releases it too
		"/opt/locksidecar/locksidecar lock migration":                 true,
		"/opt/locksidecar/locksidecar exec migration -- migrate":      false,
		"curl -N -d bind=connection localhost:5625/locks/leader":      false,
		"curl -f localhost:5625/locks/report":                         false,
		"pg_isready -h postgres; curl -f localhost:5625/locks/m":      false,
		`curl -N --json {"bind":"connection"} localhost:5625/locks/m`: false,
		"curl -fsSXPOST localhost:5625/locks/migration":               true,
		"rm /var/locks/app": false,
	} {
		t.Run(command, func(t *testing.T) {
			text := "spec: {initContainers: [{name: migrate, command: [sh, -c], args: ['" + command + "']}]}"
			results := map[string]*admissionResult{
				"a pod":                      c.create(t, pod(t, text)),
				"a pod with release-on-exit": c.create(t, pod(t, text, releaseOnExit, "app")),
			}
			for _, workload := range workloads(pod(t, text)) {
				results[kindOf(workload).Kind] = c.apply(t, workload)
			}

			for name, result := range results {
				got := slices.ContainsFunc(result.warnings, func(warning string) bool {
					return strings.Contains(warning, initContainerWarning) && strings.Contains(warning, "locksidecar exec")
				})
				if got != want || result.denied != nil {
					t.Errorf("%s: warnings = %q, denial = %v; want no denial, and the warning: %t", name, result.warnings, result.denied, want)
				}
			}
		})
	}
}

// Kubernetes stops native sidecars in reverse order, so locksidecar outlasts a later one.
func TestNativeSidecarWithUnboundLockCausesNoWarning(t *testing.T) {
	const text = "spec: {initContainers: [{name: agent, restartPolicy: Always, command: [curl, -XPOST, 'localhost:5625/locks/leader']}]}"
	installed(t, minimal()).create(t, pod(t, text)).checkWarning(t, "")
}

func TestInitContainerWithUnboundLockIsNotDenied(t *testing.T) {
	const text = "spec: {initContainers: [{name: migrate, command: [curl, -XPOST, 'localhost:5625/locks/migration']}]}"
	installed(t, minimal().with("guard.advice", []any{"Deny"})).create(t, pod(t, text)).checkWarning(t, initContainerWarning)
}

func TestReleaseOnExitForInitContainerLeadsToExec(t *testing.T) {
	installed(t, minimal()).mustBeDenied(t, pod(t, "spec: {initContainers: [{name: migrate}]}", releaseOnExit, "migrate"), "locksidecar exec")
}
