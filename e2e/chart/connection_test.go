package charttest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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

// The label of a store is in the manifests, so a change of the form moves no locks.
func TestOwnValuesMatchValuesUnderRedis(t *testing.T) {
	for _, store := range storesWithConnection {
		own := func() values { return storeType(store).connection("store." + store) }
		released := func() values { return storeType(store).connection("redis") }
		named := func() values { return minimal().with("stores.other.type", store) }
		otherAddresses := []any{"other:1"}

		for name, tt := range map[string]struct{ v, equivalent values }{
			"own values":           {own(), released()},
			"both forms are equal": {own().connection("redis"), released()},
			"redis is removed":     {own().with("redis", nil), released()},
			"only addresses": {
				storeType(store).with("store."+store+".addresses", otherAddresses),
				storeType(store).with("redis.addresses", otherAddresses),
			},
			"a named store": {named().connection("stores.other." + store), named().connection("stores.other")},
			"an inherited store": {
				own().with("stores.other.addresses", otherAddresses),
				released().with("stores.other.addresses", otherAddresses),
			},
			"an inherited store with own values": {
				own().with("stores.other.type", store).with("stores.other."+store+".addresses", otherAddresses),
				released().with("stores.other.addresses", otherAddresses),
			},
		} {
			t.Run(store+"/"+name, func(t *testing.T) {
				got := helmTemplate(t, loadChart(t, chartDir), tt.v)
				if diff := cmp.Diff(helmTemplate(t, loadChart(t, chartDir), tt.equivalent), got); diff != "" {
					t.Errorf("manifests (-under redis +own values):\n%s", diff)
				}
			})
		}

		withoutRedis := own().with("redis.addresses", []any{}) // the application's chart sets them
		if diff := cmp.Diff(libraryPod(t, released()), libraryPod(t, withoutRedis)); diff != "" {
			t.Errorf("%s: the library chart's pod (-under redis +own values):\n%s", store, diff)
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
				storeType(store).with("redis.addresses", addresses),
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
			path + ".addresses and redis.addresses differ":                own().with("redis.addresses", []any{"b:1"}),
			path + ".existingSecret and redis.existingSecret differ":      own().with("redis.existingSecret", "login"),
			path + ".passwordKey and redis.passwordKey differ":            own().with(path+".passwordKey", "password").with("redis.passwordKey", "word"),
			path + ".tls.enabled and redis.tls.enabled differ":            own().with(path+".tls.enabled", false).with("redis.tls.enabled", true),
			path + ".usernameKey is required":                             own().with(path+".existingSecret", "login"),
			path + ".tls.certKey and " + path + ".tls.keyKey must be set": own().with(path+".tls.certKey", "tls.crt"),
			"'db' not allowed": own().with(path+".db", 1),

			"stores.a." + store + " has no effect without stores.a.type=" + store: minimal().with("stores.a."+store+".addresses", []any{"a:1"}),
			"stores.a." + store + ".addresses is required":                        named().with("stores.a."+store+".tls.enabled", true),
			"stores.a." + store + ".addresses and stores.a.addresses differ":      named().connection("stores.a."+store).with("stores.a.addresses", []any{"c:1"}),
		} {
			if _, err := helm(chartDir, v, kube); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one with %q", err, want)
			}
		}
	}
}
