package config

import "github.com/locksidecar/locksidecar/internal/store"

// advice completes the sentences "check that ..." and "check ..." for one store.
type advice struct {
	address     string
	credentials string
}

// Advise adds the settings to check to the description of a store's failure, if a setting can
// be the cause. Callers omit it for an error that has advice of its own: see [store.Advice].
func (s Settings) Advise(description string, reason store.Reason) string {
	st := storeOfKind(s.StoreKind)
	if st == nil {
		return description
	}

	var text string
	switch reason {
	case store.ReasonUnavailable, store.ReasonTimeout, store.ReasonBroken, store.ReasonNoQuorum:
		text = "check that " + st.advice(s).address
	case store.ReasonAuthFailed:
		text = "check " + st.advice(s).credentials
	case store.ReasonRecovering:
		text = "LOCKSIDECAR_REDIS_RESTART_GUARD pauses new locks " + store.RestartGuardCauses + "; the pause ends by itself"
	default:
		return description
	}

	if description == "" {
		return text
	}
	return description + "; " + text
}

// noLongTTL precedes any advice to raise a limit on the TTL. Users ask for a TTL as long as their
// job, and a restart guard of that length would stop all locks for as long.
const noLongTTL = "a renewed lock outlasts its TTL, so long work needs no long TTL"

// MaxTTLAdvice says what to do about a TTL above MaxTTL.
func (s Settings) MaxTTLAdvice() string {
	if s.MaxTTL == s.RedisRestartGuard {
		return noLongTTL + "; the maximum is set by LOCKSIDECAR_REDIS_RESTART_GUARD, which stops new locks " +
			"for that long after a Redis restart; to survive longer outages, raise that setting and the TTL"
	}
	return noLongTTL + "; the maximum is set by LOCKSIDECAR_MAX_TTL"
}
