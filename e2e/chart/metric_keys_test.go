package charttest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestMetricKeysAnnotation(t *testing.T) {
	t.Parallel()
	plain := installed(t, minimal())
	if keys, ok := env(plain.admittedSidecar(t, pod(t, "")))["METRIC_KEYS"]; ok {
		t.Errorf("LOCKSIDECAR_METRIC_KEYS = %q without the annotation, want no such variable", keys)
	}

	annotated, other := plain.mustAdmit(t, pod(t, "", "metric-keys", "leader")), plain.mustAdmit(t, pod(t, ""))
	verify.Equal(t, "the store ID", annotated.Labels["locksidecar.io/store"], other.Labels["locksidecar.io/store"])

	// The sidecar accepts the second key, although the annotation could not list it.
	c := installed(t, minimal().with("locks.metricKeys", []any{"a", "' .\u00a0'"}))
	verify.Equal(t, "the default", env(c.admittedSidecar(t, pod(t, "")))["METRIC_KEYS"], "a,' .\u00a0'")
	for _, keys := range []string{"leader", ""} {
		verify.Equal(t, "the keys", env(c.admittedSidecar(t, pod(t, "", "metric-keys", keys)))["METRIC_KEYS"], keys)
	}
}

func TestMetricKeysThatStopTheSidecarAreDenied(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	acceptsKeys := func(keys string) bool {
		settings := corev1.Container{Env: []corev1.EnvVar{{Name: "LOCKSIDECAR_REDIS_ADDRS", Value: "127.0.0.1:1"}, {Name: "LOCKSIDECAR_METRIC_KEYS", Value: keys}}}
		accepts, _ := sidecarAccepts(t, settings, "")
		return accepts
	}
	numbered := func(count int, separator string) (keys string) {
		for i := range count {
			keys += fmt.Sprint(i, separator)
		}
		return keys
	}

	for _, keys := range []string{"a", "a, b/c ,ü d", "a,", "a,\r\nb\r\n", "a\nb\n", "\ufeff'a', \"b\"", "...", strings.Repeat("ä", 256), numbered(50, ",")} {
		c.mustAdmit(t, pod(t, "", "metric-keys", keys))
		verify.Equal(t, fmt.Sprintf("the sidecar accepts %q", keys), acceptsKeys(keys), true)
	}
	for _, keys := range []string{" ", "a\n,", "a,,b", ",a", "a, ,b", ".", "a,..", "'.'", "a\tb", "a\u0085b", "a,\u00a0,b", strings.Repeat("ä", 257), numbered(51, ","), numbered(51, "\n")} {
		c.mustBeDenied(t, pod(t, "", "metric-keys", keys), "locksidecar.io/metric-keys must be at most 50 lock keys")
		verify.Equal(t, fmt.Sprintf("the sidecar accepts %q", keys), acceptsKeys(keys), false)
	}

	parts := []string{"a", "a", "a", ",", ",", ".", " ", "\n", "\r", "\t", "\f", "\v", `"`, "'", "\ufeff", "\u00a0", "\u0085"}
	random := rand.New(rand.NewPCG(1, 1))
	admitted := 0
	for range 300 {
		var keys string
		for range 1 + random.IntN(5) {
			keys += parts[random.IntN(len(parts))]
		}
		if c.create(t, pod(t, "", "metric-keys", keys)).denied == nil {
			admitted++
			verify.Equal(t, fmt.Sprintf("the sidecar accepts %q", keys), acceptsKeys(keys), true)
		}
	}
	verify.AtLeast(t, "admitted values", admitted, 50)
}
