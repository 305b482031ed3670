package compatibility

import (
	"net/http"
	"testing"
)

// A sidecar rejects a wait above its limit.
func TestExecOutwaitsTheLimitOfTheReleasedSidecar(t *testing.T) {
	buildBoth(t)
	s := latest.serve(t, "REDIS_MODE=memory", "MAX_WAIT=1s")

	for _, wait := range []string{"forever", "1h"} {
		s.must(t, http.StatusCreated, "POST", "/locks/k?ttl=2s&renew=false")
		if code, output := current.run(t, nil, "exec", "--url", s.URL, "--wait", wait, "k", "--", "true"); code != 0 {
			t.Errorf("--wait %s: got exit code %d and %q, want 0", wait, code, output)
		}
	}
}
