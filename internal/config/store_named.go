package config

import (
	"os"
	"slices"
)

// NamesSharedStore reports whether the environment selects a store that other processes
// can reach, even if its settings are invalid.
func NamesSharedStore() bool {
	isSet := func(name string) bool { return os.Getenv(Prefix+name) != "" }
	return slices.ContainsFunc([]string{"STORE", "REDIS_ADDRS", "ETCD_ADDRS", "POSTGRES_URL", "POSTGRES_URL_FILE"}, isSet)
}
