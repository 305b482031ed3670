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
	default:
		return description
	}

	if description == "" {
		return text
	}
	return description + "; " + text
}
