package compatibility

import (
	"net/http"
	"slices"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestLastSuccessBesideEarlierVersions(t *testing.T) {
	forEachStore(t, releasesWith(runIDs), allStores, func(t *testing.T, old *version, store store) {
		oldSidecar := old.serve(t, store.settings...)
		newSidecar := current.serve(t, store.settings...)
		exec := func(v *version, settings []string, flags ...string) (output string) {
			t.Helper()
			return v.mustRun(t, settings, slices.Concat([]string{"exec"}, flags, []string{"report", "--", "true"})...)
		}
		monitor := []string{"status", "report", "--succeeded-within=1h"}

		// The third run replaces the first.
		verify.Equal(t, "output of the first run", exec(current, newSidecar.client(), "--id=first", "--keep=366d"), "")
		verify.Equal(t, "output of the second run", exec(current, store.settings, "--id=second", "--direct"), "")
		verify.Equal(t, "output of the third run", exec(current, newSidecar.client(), "--id=third"), "")

		status := current.mustRun(t, newSidecar.client(), monitor...)
		verify.Contains(t, "status", status, "third")
		verify.Contains(t, "status", status, newSidecar.pod)

		got := oldSidecar.must(t, http.StatusOK, "GET", "/locks?all=true").keys()
		if want := []string{"report@first", "report@second", "report@third"}; !slices.Equal(got, want) {
			t.Errorf("version %s lists %q, want %q", old.name, got, want)
		}

		// A run that involves the earlier version leaves the last success as it is.
		verify.Equal(t, "output of the old exec", exec(old, newSidecar.client(), "--id=fourth"), "")
		verify.Equal(t, "output with the old sidecar", exec(current, oldSidecar.client(), "--id=fifth"), "")
		verify.Contains(t, "status --direct", current.mustRun(t, store.settings, append(monitor, "--direct")...), "third")

		code, output := current.run(t, oldSidecar.client(), monitor...)
		verify.Equal(t, "exit code with the old sidecar", code, 69)
		verify.Contains(t, "status with the old sidecar", output, "older than version 0.5.0")
	})
}
