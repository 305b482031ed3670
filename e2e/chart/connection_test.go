package charttest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

var storesWithConnection = []string{"etcd", "zookeeper"}

// connection sets each value of a connection below path, none to its default.
func (v values) connection(path string) values {
	for key, value := range map[string]any{
		"addresses": []any{"a:1", "b:1"}, "existingSecret": "login", "usernameKey": "user", "passwordKey": "word",
		"tls.enabled": true, "tls.existingSecret": "certs", "tls.caKey": "ca.pem", "tls.certKey": "tls.crt", "tls.keyKey": "tls.key",
	} {
		v.with(path+"."+key, value)
	}
	return v
}

func storeType(name string) values { return values{}.with("store.type", name) }

// Running pods have these labels, so a new ID would make an upgrade look like a move.
func TestIDsOfEtcdAndZooKeeperAreStable(t *testing.T) {
	t.Parallel()
	const namedEtcd = "stores: {a: {type: etcd, etcd: {addresses: ['a:1']}}}"
	for text, want := range map[string]string{
		"store: {type: etcd, etcd: {addresses: ['a:1']}}":              "default-172ffb1f",
		"store: {type: etcd, etcd: {addresses: ['a:1']}}, redis: null": "default-172ffb1f",
		"store: {type: zookeeper, zookeeper: {addresses: ['a:1']}}":    "default-ec0fc126",

		"redis: {addresses: ['b:1'], db: 3}, " + namedEtcd:                                    "a-172ffb1f",
		"redis: {addresses: ['b:1'], mode: sentinel, sentinel: {master: main}}, " + namedEtcd: "a-394d503f",
	} {
		store, _, _ := strings.Cut(want, "-")
		admitted := installed(t, parseValues(t, text)).mustAdmit(t, pod(t, "", "store", store))
		verify.Equal(t, "the store ID for "+text, admitted.Labels["locksidecar.io/store"], want)
	}
}

func TestOwnValuesAreInheritedWithinAType(t *testing.T) {
	addresses := []any{"other:1"}
	for _, store := range storesWithConnection {
		own := func() values { return storeType(store).connection("store." + store) }
		c := installed(t, own().with("stores.same", map[string]any{}).
			with("stores.other.type", store).with("stores.other."+store+".addresses", addresses))

		for name, equivalent := range map[string]values{"same": own(), "other": own().with("store."+store+".addresses", addresses)} {
			app := pod(t, "", "store", name)
			c.checkMutation(t, app, withSidecar(t, app, equivalent))
		}
	}
}

// A store must not receive the password of a store of another type.
func TestOwnValuesAreNotSharedBetweenTypes(t *testing.T) {
	addresses := []any{"other:1"}
	for _, store := range storesWithConnection {
		for name, tt := range map[string]struct{ v, equivalent values }{
			"to Redis": {
				storeType(store).connection("store."+store).with("stores.other.type", "redis").with("stores.other.addresses", addresses),
				values{}.with("redis.addresses", addresses),
			},
			"from Redis": {
				values{}.connection("redis").with("redis.mode", "cluster").with("stores.other.type", store).with("stores.other."+store+".addresses", addresses),
				storeType(store).with("store."+store+".addresses", addresses),
			},
		} {
			t.Run(store+"/"+name, func(t *testing.T) {
				app := pod(t, "", "store", "other")
				installed(t, tt.v).checkMutation(t, app, withSidecar(t, app, tt.equivalent))
			})
		}
	}
}

func TestInvalidOwnValues(t *testing.T) {
	for _, store := range storesWithConnection {
		path := "store." + store
		own := func() values { return storeType(store).with(path+".addresses", []any{"a:1"}) }
		named := func() values { return minimal().with("stores.a.type", store) }

		for want, v := range map[string]values{
			path + ".addresses is required":                               storeType(store),
			path + " has no effect without store.type=" + store:           minimal().with(path+".addresses", []any{"a:1"}),
			path + ".usernameKey is required":                             own().with(path+".existingSecret", "login"),
			path + ".tls.certKey and " + path + ".tls.keyKey must be set": own().with(path+".tls.certKey", "tls.crt"),
			"'db' not allowed":                                            own().with(path+".db", 1),

			"stores.a." + store + " has no effect without stores.a.type=" + store: minimal().with("stores.a."+store+".addresses", []any{"a:1"}),
			"stores.a." + store + ".addresses is required":                        named().with("stores.a."+store+".tls.enabled", true),
		} {
			if _, err := helm(chartDir, v, kube); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one with %q", err, want)
			}
		}
	}
}

func TestEtcdAndZooKeeperUnderRedisAreRefused(t *testing.T) {
	t.Parallel()
	wantError := func(text, want string) {
		withEachHelm(t, text, func(t *testing.T, _ map[string]string, err error) {
			verify.Contains(t, "the error", fmt.Sprint(err), want)
		})
	}

	const etcdMode = "redis: {mode: etcd, addresses: ['a:1']}"
	wantError(etcdMode, "move the values from redis to store.etcd")
	wantError(anAddress+"stores: {a: {mode: etcd}}", "set type=etcd")
	verify.Contains(t, "the library chart's error", fmt.Sprint(libraryError(t, etcdMode)), "store.etcd")

	for _, store := range storesWithConnection {
		own := fmt.Sprintf("store: {type: %s, %[1]s: {addresses: ['a:1']}}, ", store)
		for _, text := range []string{
			anAddress + "store: {type: " + store + "}",
			own + "redis: {addresses: ['a:1']}",
			own + "redis: {addresses: [], existingSecret: login}",
			own + "redis: {addresses: [], passwordKey: word}",
			own + "redis: {addresses: [], tls: {enabled: true}}",
			own + "redis: {addresses: [], mode: cluster}",
			own + "redis: {addresses: [], restartGuard: 30s}",
		} {
			wantError(text, "under store."+store)
			verify.Contains(t, "the library chart's error for "+text, fmt.Sprint(libraryError(t, text)), "under store."+store)
		}

		wantError(own+"stores: {a: {addresses: ['b:1']}}", "to stores.a."+store)
		wantError(own+"stores: {a: {tls: {enabled: false}}}", "to stores.a."+store)
		wantError(anAddress+"stores: {a: {type: "+store+", addresses: ['b:1']}}", "to stores.a."+store)
		wantError(anAddress+"stores: {a: {type: "+store+"}}", "stores.a."+store+".addresses is required")
	}
}
