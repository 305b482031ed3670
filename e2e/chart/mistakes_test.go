package charttest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// parseValues parses the entries of a YAML flow mapping.
func parseValues(t *testing.T, text string) (v values) {
	t.Helper()
	verify.NoError(t, yaml.Unmarshal([]byte("{"+text+"}"), &v))
	return v
}

// withEachHelm renders the chart with Helm 3 and Helm 4.
func withEachHelm(t *testing.T, text string, check func(t *testing.T, files map[string]string, err error)) {
	t.Run("Helm 3", func(t *testing.T) {
		t.Log("values:", text)
		files, err := helm3(chartDir, parseValues(t, text))
		check(t, files, err)
	})
	t.Run("Helm 4", func(t *testing.T) {
		t.Log("values:", text)
		files, err := helm(chartDir, parseValues(t, text), kube)
		check(t, files, err)
	})
}

// wantWarning checks that the notes end with their only warning, or have none if want is empty.
func wantWarning(t *testing.T, text, want string) {
	withEachHelm(t, text, func(t *testing.T, files map[string]string, err error) {
		verify.NoError(t, err)
		_, got, _ := strings.Cut(strings.TrimSpace(files[notesFile]), "WARNING: ")
		if (got == "") != (want == "") || !strings.HasPrefix(got, want) || strings.Contains(got, "\n\n") {
			t.Errorf("the notes from their first warning = %q, want %q at their end", got, want)
		}
	})
}

const anAddress = "redis: {addresses: ['redis:6379']}, "

func TestNotesWarnOfImpossibleResources(t *testing.T) {
	t.Parallel()
	for _, profile := range []string{"burstable", "guaranteed"} {
		for text, want := range map[string]string{
			"requests: {memory: 256Mi}":                         "requests.memory (256Mi) exceeds resources." + profile + ".limits.memory",
			"limits: {memory: 256m}":                            "requests.memory",
			"limits: {cpu: 0}":                                  "requests.cpu",
			"limits: {memory: 256MB}":                           "limits.memory must be a quantity",
			"limits: {memory: ''}":                              "limits.memory must be a quantity",
			"requests: {cpu: -1}":                               "requests.cpu must be a quantity",
			"limits: {mem: 256Mi}":                              "limits.mem is not a resource",
			"requests: {memory: 1Gi}, limits: null":             "",
			"requests: {cpu: 0}, limits: {memory: 268435456}":   "",
			"limits: {ephemeral-storage: 1G, example.com/a: 1}": "",
		} {
			if want != "" {
				want = "resources." + profile + "." + want
			}
			wantWarning(t, anAddress+"stores: {a: {db: 1}}, resources: {"+profile+": {"+text+"}}", want)
		}
	}
}

func TestChartComparesQuantitiesAsKubernetesDoes(t *testing.T) {
	t.Parallel()
	for _, pair := range [][2]string{{"1Gi", "1024Mi"}, {"1G", "1Gi"}, {"0.07", "70m"}, {".5", "501m"}, {"1e3", "1k"}, {"1E", "1E3"}, {"+1.", "1000000u"}} {
		for i, request := range pair {
			limit := pair[1-i]
			want := ""
			if quantity := resource.MustParse(request); quantity.Cmp(resource.MustParse(limit)) > 0 {
				want = "resources.burstable.requests.cpu (" + request + ") exceeds"
			}
			wantWarning(t, anAddress+fmt.Sprintf("resources: {burstable: {requests: {cpu: %q}, limits: {cpu: %q}}}", request, limit), want)
		}
	}
}

func TestAddressThatStopsEveryPodIsRefused(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"redis: {addresses: [redis]}":                                       "redis.addresses needs a port",
		"redis: {addresses: [redis.example.com]}":                           "redis.addresses needs a port",
		"redis: {addresses: [REDIS.EXAMPLE.COM]}":                           "redis.addresses needs a port",
		"redis: {addresses: [Redis]}":                                       "redis.addresses needs a port",
		"redis: {addresses: [10.0.0.1]}":                                    "redis.addresses needs a port",
		"redis: {addresses: ['Redis_1:']}":                                  "redis.addresses needs a port",
		"redis: {addresses: ['[::1]']}":                                     "redis.addresses needs a port",
		"redis: {addresses: [redis.$(POD_NAMESPACE).svc]}":                  "redis.addresses needs a port",
		"redis: {addresses: ['a:1', b], mode: cluster}":                     "redis.addresses needs a port",
		"redis: {addresses: [redis]}, stores: {a: {db: 1}}":                 "redis.addresses needs a port",
		"redis: {addresses: ['tcp://a:1']}":                                 "redis.addresses has an unsupported scheme",
		"redis: {addresses: ['redis+tls://a:1']}":                           "redis.addresses has an unsupported scheme",
		"redis: {addresses: ['redis://a'], tls: {enabled: true}}":           "redis.addresses has a URL without TLS",
		"redis: {addresses: ['valkey://a'], tls: {enabled: true}}":          "redis.addresses has a URL without TLS",
		"store: {type: etcd, etcd: {addresses: [etcd]}}":                    "store.etcd.addresses needs a port",
		"store: {type: etcd, etcd: {addresses: ['https://a:1']}}":           "store.etcd.addresses has an unsupported scheme",
		"store: {type: zookeeper, zookeeper: {addresses: ['redis://a:1']}}": "store.zookeeper.addresses has an unsupported scheme",
	} {
		withEachHelm(t, text, func(t *testing.T, _ map[string]string, err error) {
			verify.Contains(t, "the error", fmt.Sprint(err), want)
		})
	}
}

func TestAddressThatPodsCanAvoidGetsAWarning(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		anAddress + "stores: {a: {addresses: [a]}}":                                                  "stores.a.addresses needs a port",
		anAddress + "stores: {a: {type: etcd, etcd: {addresses: ['http://a:1']}}}":                   "stores.a.etcd.addresses has an unsupported scheme",
		"redis: {addresses: [a]}, stores: {a: {addresses: ['a:1']}}":                                 "redis.addresses needs a port",
		"redis: {addresses: ['redis://a'], tls: {existingSecret: ca}}":                               "redis.addresses has a URL without TLS",
		"redis: {addresses: ['a:1'], tls: {enabled: true}}, stores: {a: {addresses: ['redis://a']}}": "stores.a.addresses has a URL without TLS",
	} {
		wantWarning(t, text, want)
	}
}

func TestWorkingAddressIsNotReported(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"redis: {addresses: ['REDIS://a']}",
		"redis: {addresses: ['[::1]:6379']}",
		"redis: {addresses: ['unix:///etc/locksidecar/volume/redis.sock']}",
		"redis: {addresses: ['valkeys://a'], tls: {enabled: true}}",
		"redis: {addresses: ['$(REDIS_SERVICE_HOST):$(REDIS_SERVICE_PORT)']}",
		"redis: {addresses: [unused]}, extraEnv: {LOCKSIDECAR_REDIS_ADDRS: 'a:1'}",
		"store: {type: etcd, etcd: {addresses: [unused]}}, extraEnv: {LOCKSIDECAR_ETCD_ADDRS: 'a:1'}",
		"redis: {addresses: ['redis://a'], tls: {enabled: true}}, extraEnv: {LOCKSIDECAR_REDIS_TLS: 'false'}",
		"redis: {addresses: [unused]}, injector: {enabled: false}",
		"redis: {addresses: [unused]}, store: {type: postgres, postgres: {existingSecret: a}}",
		"store: {type: zookeeper, zookeeper: {addresses: [a, b/apps]}}",
	} {
		wantWarning(t, text, "")
	}
}

func TestPlaceholderIsRendered(t *testing.T) {
	t.Parallel()
	for _, placeholder := range []string{"REDIS_ADDRESS", "REDIS-ADDRESS", "CHANGEME", "__redis_address__", "${REDIS_ADDRESS}"} {
		text := "redis: {addresses: ['" + placeholder + "']}"
		wantWarning(t, text, "")
		verify.Equal(t, "the address", env(installed(t, parseValues(t, text)).admittedSidecar(t, pod(t, "")))["REDIS_ADDRS"], placeholder)
	}
}

func TestKeyWithoutAValueIsNamed(t *testing.T) {
	t.Parallel()
	for _, path := range []string{
		"locks.keyPrefix", "locks.ttl", "locks.maxHold", "locks", "redis.addresses", "redis.mode", "redis.sentinel",
		"redis.tls", "redis.tls.enabled", "termination", "api", "admin", "probes", "resources", "resources.profile",
		"store", "store.type", "securityContext",
	} {
		text, err := json.Marshal(minimal().with(path, nil))
		verify.NoError(t, err)
		withEachHelm(t, string(text[1:len(text)-1]), func(t *testing.T, _ map[string]string, err error) {
			verify.Contains(t, "the error", fmt.Sprint(err), path+" has no value")
		})
	}

	// The chart does not need these.
	wantWarning(t, anAddress+"locks: {keyPrefix: null}, extraEnv: {LOCKSIDECAR_KEY_PREFIX: 'shop:'}", "")
	wantWarning(t, anAddress+"termination: {mode: release, grace: null}", "")
	wantWarning(t, anAddress+"locks: {metricKeys: null}", "")
}

// Helm removes the default of a key that is null. That must fail, or equal the default.
func TestNullChangesNoStore(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		base              func() values
		path              string
		refused, harmless []string
	}{
		{leases, "store.kubernetes", []string{"", ".createRBAC"}, []string{".leaseNamespace", ".serviceAccounts", ".otherLeases"}},
		{postgres, "store.postgres", []string{"", ".urlKey"}, []string{".schema", ".passwordKey", ".listenURLKey", ".tlsSecret"}},
		{func() values { return etcd("a:1") }, "store.etcd", []string{"", ".passwordKey", ".tls", ".tls.caKey"}, []string{".existingSecret", ".tls.enabled", ".tls.existingSecret"}},
		{minimal, "store", nil, []string{".kubernetes", ".postgres", ".etcd", ".zookeeper"}},
	} {
		for _, key := range tt.refused {
			_, err := helm(chartDir, tt.base().with(tt.path+key, nil), kube)
			verify.Contains(t, "the error", fmt.Sprint(err), tt.path+key+" has no value")
		}

		want := install(t, chartDir, tt.base())
		for _, key := range tt.harmless {
			if diff := cmp.Diff(want, install(t, chartDir, tt.base().with(tt.path+key, nil))); diff != "" {
				t.Errorf("%s (-default +null):\n%s", tt.path+key, diff)
			}
		}
	}
}
