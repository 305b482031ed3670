package charttest

import (
	"strings"
	"testing"
)

// keepsDollar says whether a prefix still has a $ after Kubernetes has expanded it.
var keepsDollar = map[string]bool{
	"lock:":                       false,
	"lock:$(POD_NAMESPACE):":      false,
	"$(POD_NAMESPACE)$(POD_NAME)": false,
	"lock:$(NAMESPACE):":          true,
	"lock:$POD_NAMESPACE:":        true,
	"lock:$$(POD_NAMESPACE):":     true,
	"$(POD_NAMESPACE):$(STAGE):":  true,
}

func TestUnexpandedPrefixInAnnotation(t *testing.T) {
	c := installed(t, minimal())
	for prefix, warns := range keepsDollar {
		t.Run(prefix, func(t *testing.T) {
			want := ""
			if warns {
				want = prefix
			}

			app := pod(t, "", "key-prefix", prefix)
			c.create(t, app).checkWarning(t, want)
			c.apply(t, workloads(app)[0]).checkWarning(t, want)
			c.apply(t, namespace(t, "annotations: {locksidecar.io/key-prefix: '"+prefix+"'}")).checkWarning(t, want)
		})
	}
}

// helm template prints no notes, so workloads get the warning too, unless they have their own sidecar.
func TestUnexpandedPrefixInValues(t *testing.T) {
	const prefix = "lock:$(NAMESPACE):"
	c := installed(t, minimal().with("locks.keyPrefix", prefix))
	c.apply(t, workloads(pod(t, ""))[0]).checkWarning(t, prefix)
	c.create(t, pod(t, "spec: {initContainers: [{name: locksidecar, restartPolicy: Always}]}")).checkWarning(t, "")
	c.apply(t, namespace(t, "")).checkWarning(t, "")
}

func TestNotesWarnAboutUnexpandedPrefix(t *testing.T) {
	chart := loadChart(t, chartDir)
	check := func(v values, prefix string, want bool) {
		t.Helper()
		notes := helmTemplate(t, chart, v)["locksidecar/templates/NOTES.txt"]
		_, warning, _ := strings.Cut(notes, "WARNING")
		if got := strings.Contains(warning, prefix); got != want {
			t.Errorf("%v: got notes\n%s\nwant a warning with the prefix: %t", v, notes, want)
		}
	}

	for prefix, warns := range keepsDollar {
		check(minimal().with("locks.keyPrefix", prefix), prefix, warns)
	}

	// extraEnv follows locks.keyPrefix, in alphabetical order.
	variables := func() values { return minimal().with("extraEnv.CLUSTER", "east").with("extraEnv.STAGE", "test") }
	check(variables().with("locks.keyPrefix", "$(CLUSTER):"), "$(CLUSTER):", true)
	check(variables().with("extraEnv.LOCKSIDECAR_KEY_PREFIX", "$(CLUSTER):"), "$(CLUSTER):", false)
	check(variables().with("extraEnv.LOCKSIDECAR_KEY_PREFIX", "$(STAGE):"), "$(STAGE):", true)
}
