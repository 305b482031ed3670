package compatibility

import (
	"net/http"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestClientsWaitOnASidecarOfAnotherVersion(t *testing.T) {
	buildBoth(t)
	for _, language := range clientLanguages {
		for client, server := range map[*version]*version{latest: current, current: latest} {
			t.Run(language.name+" client of "+client.name, func(t *testing.T) {
				t.Parallel()
				introduction, _, _ := strings.Cut(latest.readFile(t, language.readme), "\n## ")
				command := language.prepare(t, client.sourceDir(), parseReadme(t, introduction))
				s := server.serve(t, "REDIS_MODE=memory")
				for _, key := range leaderKeys {
					s.must(t, http.StatusCreated, "POST", "/locks/"+key)
				}

				program := sidecartest.Launch(t, sidecartest.Command(t, command[0], s.client(), command[1:]...))
				verify.Eventually(t, "the leader waits", func() bool {
					return strings.Contains(s.Call("GET", "/locks").Body, `"waiting"`)
				})
				for _, key := range leaderKeys {
					s.must(t, http.StatusConflict, "POST", "/locks/"+key+"?wait=50ms") // prolongs the leader's wait
					s.must(t, http.StatusNoContent, "DELETE", "/locks/"+key)
				}

				program.Await("leading")
				if got, want := leaders(t, s), 1; got != want {
					t.Errorf("leaders = %d, want %d", got, want)
				}
			})
		}
	}
}

func TestExecOfTheReleaseWaitsOnTheCurrentSidecar(t *testing.T) {
	buildBoth(t)
	s := current.serve(t, "REDIS_MODE=memory")
	s.must(t, http.StatusCreated, "POST", "/locks/k?ttl=2s&renew=false")
	latest.mustRun(t, s.client(), "exec", "--wait", "30s", "k", "--", "true")
}
