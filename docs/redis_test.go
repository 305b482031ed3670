package docs

import "testing"

// Readers combine the examples, and sidecars in different databases do not exclude each other.
// The manual's ACL and its redis-cli commands also assume the default.
func TestExamplesUseTheDefaultRedisDatabase(t *testing.T) {
	const setsDatabase = `((?:LOCKSIDECAR_REDIS_DB(?:=|: |,?\s+value: )|redis\.db=)["']?[1-9]\d*)`

	for name, text := range readFiles(t, ".md", ".yaml", ".service") {
		for _, setting := range captures(setsDatabase, text) {
			t.Errorf("%s has %s, want the default database", name, setting)
		}
	}
}
