package config

import (
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

// Advise adds the settings to check to the description of a store's failure. It leaves the
// description alone if that names a setting or a command, or if no setting can be the cause.
func (s Settings) Advise(description string, reason store.Reason) string {
	advice := s.advice(reason)
	if advice == "" || strings.Contains(description, Prefix) || strings.Contains(description, "`locksidecar ") {
		return description
	}
	return description + "; " + advice
}

func (s Settings) advice(reason store.Reason) string {
	var address, credentials string
	switch s.StoreKind {
	case KindMemory:
		return ""
	case KindKubernetes:
		address = "the API server is reachable (LOCKSIDECAR_KUBERNETES_SERVER)"
		credentials = "the service account and its Role in LOCKSIDECAR_KUBERNETES_NAMESPACE"
	case KindPostgres:
		address = "PostgreSQL is running and reachable at LOCKSIDECAR_POSTGRES_URL"
		credentials = "the user and password in LOCKSIDECAR_POSTGRES_URL, and the user's privileges"
	case KindEtcd:
		address = "etcd is running and reachable at LOCKSIDECAR_ETCD_ADDRS"
		credentials = "LOCKSIDECAR_ETCD_USERNAME, LOCKSIDECAR_ETCD_PASSWORD and the user's role"
	case KindSentinel:
		address = "the Sentinels at LOCKSIDECAR_REDIS_ADDRS and their master LOCKSIDECAR_SENTINEL_MASTER are running and reachable"
		credentials = "LOCKSIDECAR_REDIS_PASSWORD, LOCKSIDECAR_SENTINEL_PASSWORD, the user names and their ACLs"
	default:
		address = "Redis is running and reachable at LOCKSIDECAR_REDIS_ADDRS"
		credentials = "LOCKSIDECAR_REDIS_PASSWORD, LOCKSIDECAR_REDIS_USERNAME and the user's ACL"
	}

	switch reason {
	case store.ReasonUnavailable, store.ReasonTimeout, store.ReasonBroken, store.ReasonNoQuorum:
		return "check that " + address
	case store.ReasonAuthFailed:
		return "check " + credentials
	case store.ReasonRecovering:
		return "LOCKSIDECAR_REDIS_RESTART_GUARD delays new locks after Redis has started or lost data"
	}
	return ""
}

// MaxTTLSource names the settings that a user must raise to allow a longer TTL.
func (s Settings) MaxTTLSource() string {
	if s.MaxTTL == s.RedisRestartGuard {
		return "LOCKSIDECAR_REDIS_RESTART_GUARD, which no TTL may exceed"
	}
	return "LOCKSIDECAR_MAX_TTL"
}
