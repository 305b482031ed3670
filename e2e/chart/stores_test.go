package charttest

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

// twoStores returns values with an additional store named orders.
func twoStores() values {
	return minimal().with("redis.db", 3).with("redis.existingSecret", "login").
		with("stores.orders.addresses", []any{"redis.orders.svc:6379"}).with("stores.orders.db", 0).with("stores.orders.tls.existingSecret", "certs")
}

func TestStoreAnnotation(t *testing.T) {
	c := installed(t, twoStores())
	for _, tt := range []struct {
		namespace   string // orders has an annotation
		annotations []string
		address, db string
	}{
		{"shop", nil, "redis.redis.svc:6379", "3"},
		{"shop", []string{"store", "orders"}, "redis.orders.svc:6379", ""},
		{"orders", nil, "redis.orders.svc:6379", ""},
		{"orders", []string{"store", "default"}, "redis.redis.svc:6379", "3"},
	} {
		app := pod(t, "", tt.annotations...)
		app.Namespace = tt.namespace
		result := c.create(t, app)
		if result.denied != nil {
			t.Fatal(result.denied)
		}

		vars := env(result.pod.Spec.InitContainers[0])
		if vars["REDIS_ADDRS"] != tt.address || vars["REDIS_DB"] != tt.db || vars["REDIS_PASSWORD_FILE"] == "" || (vars["REDIS_TLS_CA_FILE"] != "") != (tt.db == "") {
			t.Errorf("namespace %s, annotations %v: env = %v, want address %q, database %q, a password file, and a CA file only for orders",
				tt.namespace, tt.annotations, vars, tt.address, tt.db)
		}
	}

	if denied := c.create(t, pod(t, "", "store", "order")).denied; denied == nil || !regexp.MustCompile("default, orders| order ").MatchString(denied.Error()) {
		t.Errorf("denial = %v, want one about the unknown store", denied)
	}
}

// If two releases select a pod, either one may inject the sidecar. Two pods of a
// Deployment could then use different stores and both hold the lock.
func TestOverlappingReleases(t *testing.T) {
	for name, tt := range map[string]struct {
		other  values
		denied bool
	}{
		"another Redis":    {minimal().with("redis.addresses", []any{"redis.shop.svc:6379"}), true},
		"another prefix":   {minimal().with("locks.keyPrefix", "shop:"), true},
		"the same store":   {minimal().with("locks.ttl", "10s"), false},
		"other namespaces": {minimal().with("redis.db", 1).with("injector.namespaceSelector.matchLabels", map[string]any{"locks": "own"}), false},
	} {
		objects := append(install(t, chartDir, minimal()), installAs(t, chartDir, tt.other, "other", "lock-system")...)
		denied := newCluster(t, objects).create(t, pod(t, "")).denied
		if (denied != nil) != tt.denied || tt.denied && !strings.Contains(denied.Error(), "injector.namespaceSelector") {
			t.Errorf("%s: denial = %v, want a denial for overlapping releases: %t", name, denied, tt.denied)
		}
	}
}

func TestEtcdStoreInheritsNoRedisSettings(t *testing.T) {
	v := minimal().with("redis.restartGuard", "30s").with("redis.db", 3).with("redis.minReplicas", 1).
		with("redis.existingSecret", "login").with("redis.tls.serverName", "redis.example").
		with("stores.payments.type", "etcd").with("stores.payments.etcd.addresses", []any{"etcd:2379"})

	c := installed(t, v)
	app := pod(t, "", "store", "payments")
	c.checkMutation(t, app, withSidecar(t, app, etcd("etcd:2379")))
	c.checkMutation(t, pod(t, ""), withSidecar(t, pod(t, ""), v))
}

func TestVerifyCAOnlyReachesOnlyRedisStores(t *testing.T) {
	v := minimal().with("redis.addresses", []any{"valkeys://cache:6379"}).
		with("redis.tls.existingSecret", "ca").with("redis.tls.verifyCAOnly", true).
		with("stores.payments.type", "etcd").with("stores.payments.etcd.addresses", []any{"etcd:2379"})
	c := installed(t, v)

	setting := corev1.EnvVar{Name: "LOCKSIDECAR_REDIS_TLS_VERIFY_CA_ONLY", Value: "true"}
	for store, want := range map[string]bool{"default": true, "payments": false} {
		result := c.create(t, pod(t, "", "store", store))
		if result.denied != nil {
			t.Fatalf("store %s: denial = %v, want none", store, result.denied)
		}
		if env := result.pod.Spec.InitContainers[0].Env; slices.Contains(env, setting) != want {
			t.Errorf("store %s: env = %v, want %s set: %t", store, env, setting.Name, want)
		}
	}
}

// A new ID for the same store would make an upgrade look like a move.
func TestStoreIDIsStable(t *testing.T) {
	const want = "default-af9393da" // running pods have this label
	if got := installed(t, minimal()).create(t, pod(t, "")).pod.Labels["locksidecar.io/store"]; got != want {
		t.Errorf("store ID = %s, want %s", got, want)
	}
}

// postgres returns the required values for PostgreSQL.
func postgres() values {
	return values{}.with("store.type", "postgres").with("store.postgres.existingSecret", "database")
}

func TestStoresOfDifferentTypes(t *testing.T) {
	c := installed(t, leases().with("redis.existingSecret", "login").
		with("stores.cache.addresses", []any{"redis:6379"}).
		with("stores.orders", postgres()["store"]).
		with("stores.local.type", "kubernetes").with("stores.local.kubernetes.leaseNamespace", "shop"))

	for store, equivalent := range map[string]values{
		"default": leases(),
		"cache":   minimal().with("redis.addresses", []any{"redis:6379"}).with("redis.existingSecret", "login"),
		"orders":  postgres(),
		"local":   leases().with("store.kubernetes.leaseNamespace", "shop"),
	} {
		app := pod(t, "", "store", store)
		t.Run(store, func(t *testing.T) { c.checkMutation(t, app, withSidecar(t, app, equivalent)) })
	}

	// A namespace may set these for its pods that use Redis.
	app := pod(t, "", "redis-secret", "login", "redis-tls-secret", "certs")
	c.checkMutation(t, app, withSidecar(t, app, leases()))
}

func TestPostgresCredentialsComeFromSecrets(t *testing.T) {
	spec := installed(t, ciValues(t)["postgres"]).create(t, withoutExitHook(pod(t, ""))).pod.Spec
	sidecar := spec.InitContainers[0]

	secretAt := map[string]string{}
	for i, mount := range sidecar.VolumeMounts {
		secretAt[mount.MountPath] = spec.Volumes[i].Secret.SecretName
	}
	want := map[string]string{"/etc/locksidecar/postgres": "locksidecar-database", "/etc/locksidecar/tls": "database-ca"}
	if diff := cmp.Diff(want, secretAt); diff != "" {
		t.Errorf("mounted Secrets (-want +got):\n%s", diff)
	}

	for name, want := range map[string]string{
		"STORE": "postgres", "POSTGRES_SCHEMA": "locks",
		"POSTGRES_URL_FILE": "/etc/locksidecar/postgres/url", "POSTGRES_PASSWORD_FILE": "/etc/locksidecar/postgres/password",
	} {
		if got := env(sidecar)[name]; got != want {
			t.Errorf("LOCKSIDECAR_%s = %q, want %q", name, got, want)
		}
	}

	listen := sidecar.Env[slices.IndexFunc(sidecar.Env, func(e corev1.EnvVar) bool { return e.Name == "LOCKSIDECAR_POSTGRES_LISTEN_URL" })]
	if from := listen.ValueFrom.SecretKeyRef; from.Name != "locksidecar-database" || from.Key != "listen-url" {
		t.Errorf("the URL for LISTEN comes from %+v, want the key listen-url of locksidecar-database", from)
	}
}

// zookeeper returns the required values for ZooKeeper.
func zookeeper(addresses ...any) values {
	return values{}.with("store.type", "zookeeper").with("store.zookeeper.addresses", addresses)
}

// etcd returns the required values for etcd.
func etcd(addresses ...any) values {
	return values{}.with("store.type", "etcd").with("store.etcd.addresses", addresses)
}

func TestZooKeeperSettings(t *testing.T) {
	got := env(installed(t, ciValues(t)["zookeeper"]).admittedSidecar(t, pod(t, "")))
	maps.DeleteFunc(got, func(name, _ string) bool {
		return name != "STORE" && !strings.HasPrefix(name, "ZOOKEEPER_") && !strings.HasPrefix(name, "REDIS_")
	})

	want := map[string]string{
		"STORE":                   "zookeeper",
		"ZOOKEEPER_ADDRS":         "zk-0.zk:2181,zk-1.zk:2181,zk-2.zk:2181/apps/locks",
		"ZOOKEEPER_USERNAME_FILE": "/etc/locksidecar/redis/user",
		"ZOOKEEPER_PASSWORD_FILE": "/etc/locksidecar/redis/password",
		"ZOOKEEPER_TLS":           "true",
		"ZOOKEEPER_TLS_CA_FILE":   "/etc/locksidecar/tls/ca.crt",
		"ZOOKEEPER_TLS_CERT_FILE": "/etc/locksidecar/tls/tls.crt",
		"ZOOKEEPER_TLS_KEY_FILE":  "/etc/locksidecar/tls/tls.key",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("settings of the store (-want +got):\n%s", diff)
	}
}

func TestZooKeeperAmongSeveralStores(t *testing.T) {
	addresses := []any{"other:1"}
	sentinel := func() values {
		return minimal().with("redis.mode", "sentinel").with("redis.sentinel.master", "main").with("redis.sentinel.passwordKey", "sentinel").
			with("redis.restartGuard", "30s").with("redis.db", 3).with("redis.existingSecret", "login")
	}
	for name, tt := range map[string]struct{ v, equivalent values }{
		"inherits no Redis settings": {
			sentinel().with("stores.other.type", "zookeeper").with("stores.other.zookeeper.addresses", addresses),
			zookeeper(addresses...),
		},
		"beside Redis": {
			zookeeper("zk:2181").with("stores.other.mode", "single").with("stores.other.addresses", addresses),
			minimal().with("redis.addresses", addresses),
		},
	} {
		t.Run(name, func(t *testing.T) {
			app := pod(t, "", "store", "other")
			installed(t, tt.v).checkMutation(t, app, withSidecar(t, app, tt.equivalent))
		})
	}
}
