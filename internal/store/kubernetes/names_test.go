package kubernetes

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The names are part of the stored format. Sidecars that disagree on one do not exclude each other.
func TestLeaseNames(t *testing.T) {
	for _, c := range []struct {
		prefix namePrefix
		key    store.Key
		want   string
	}{
		{"lock-", "report", "lock-report"},
		{"", "8d1f3a2c.example.com", "8d1f3a2c.example.com"},
		{"lock-", "jobs/nightly", "lock-jobs-nightly--ftackx4iwpiojynj"},
		{"lock-", "Report", "lock-report--5n4ii6eqib4663ls"},
		{"lock-", "日本語", "lock-key--k27lvlc436365cjt"},
	} {
		if got := c.prefix.leaseName(c.key); got != c.want {
			t.Errorf("name of %q with prefix %q = %q, want %q", c.key, c.prefix, got, c.want)
		}
	}
}

func TestEveryKeyHasItsOwnValidName(t *testing.T) {
	subdomain := regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	parts := []string{"a", "A", "1", "-", ".", "/", ":", "@", "é", "key", strings.Repeat("x", 80)}
	random := rand.New(rand.NewPCG(1, 2))

	for _, prefix := range []namePrefix{"", "lock-", "app", "app.", namePrefix(strings.Repeat("p", maxPrefixLength))} {
		keys := make(map[string]store.Key)
		check := func(key store.Key) string {
			name := prefix.leaseName(key)
			if !subdomain.MatchString(name) || len(name) > maxNameLength || !strings.HasPrefix(name, string(prefix)) {
				t.Fatalf("name of %q = %q, want a valid name that starts with %q", key, name, prefix)
			}
			if other, taken := keys[name]; taken && other != key {
				t.Fatalf("%q and %q both have the name %q", key, other, name)
			}
			keys[name] = key
			return name
		}

		for range 200 {
			var key store.Key
			for range random.IntN(6) {
				key += store.Key(parts[random.IntN(len(parts))])
			}
			name := check(key)
			check(store.Key(strings.TrimPrefix(name, string(prefix)))) // a key that imitates the name
		}
		verify.AtLeast(t, "distinct names", len(keys), 200)
	}
}

func TestInvalidSettingsAreNamed(t *testing.T) {
	valid := Config{Server: "https://[::1]:443/", Namespace: "shop", KeyPrefix: "team-a:lock:"}
	if _, err := Configure(valid); err != nil {
		t.Fatalf("Configure(%+v) = %v, want nil", valid, err)
	}

	for _, c := range []struct {
		setting string
		field   func(*Config) *string
		values  []string
	}{
		{"LOCKSIDECAR_KUBERNETES_SERVER", func(c *Config) *string { return &c.Server }, []string{"", "host:443", "http://host", "https://", "https://a:secret@host", "https://host?x"}},
		{"LOCKSIDECAR_KUBERNETES_NAMESPACE", func(c *Config) *string { return &c.Namespace }, []string{"", "Shop", "a/b", "shop\n"}},
		{"LOCKSIDECAR_KEY_PREFIX", func(c *Config) *string { return &c.KeyPrefix }, []string{"Lock:", "lock/", ":", "lock::", strings.Repeat("x", 101)}},
	} {
		for _, value := range c.values {
			config := valid
			*c.field(&config) = value
			_, err := Open(config)
			if err == nil || !strings.Contains(err.Error(), c.setting) || strings.Contains(err.Error(), "secret") {
				t.Errorf("Open with %s=%q: error %v, want one that names the setting and no password", c.setting, value, err)
			}
		}
	}
}
