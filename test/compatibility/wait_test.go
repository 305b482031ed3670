package compatibility

import (
	"net/http"
	"testing"
)

// An old sidecar rejects a wait above its limit, and before 0.4.0 also wait=forever.
func TestExecOutwaitsTheLimitOfAnOldSidecar(t *testing.T) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		s := old.serve(t, "REDIS_MODE=memory", "MAX_WAIT=1s")

		for _, wait := range []string{"forever", "1h"} {
			s.must(t, http.StatusCreated, "POST", "/locks/k?ttl=2s&renew=false")
			if code, output := current.run(t, nil, "exec", "--url", s.URL, "--wait", wait, "k", "--", "true"); code != 0 {
				t.Errorf("--wait %s: got exit code %d and %q, want 0", wait, code, output)
			}
		}
	})
}
