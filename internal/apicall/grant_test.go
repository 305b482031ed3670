package apicall

import (
	"net/url"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
)

func TestAcquireAndRelease(t *testing.T) {
	const key = "a/b?c%d" // needs escaping, like the owner
	params := url.Values{"owner": {"w&1"}, "min_hold": {"1h"}}

	for skipMinHold, wantState := range map[bool]store.LockState{false: store.LockMinHold, true: store.LockFree} {
		c, locks := startSidecar(t)

		var grant Grant
		for _, repeated := range []bool{false, true} {
			grant = mustAcquire(t, c, key, params)
			wantEqual(t, "Key", grant.Key, key)
			wantEqual(t, "Owner", grant.Owner, "w&1")
			wantEqual(t, "Repeated", grant.Repeated, repeated)
			wantContains(t, "Raw", string(grant.Raw), `"owner":`)
		}

		wantError(t, Release(t.Context(), c, grant, skipMinHold), nil)
		info, err := locks.Inspect(t.Context(), key)
		wantError(t, err, nil)
		wantEqual(t, "state after the release", info.State, wantState)
	}
}
