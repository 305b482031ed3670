package compatibility

import (
	"net/http"
	"os/exec"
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

func TestClientsReadTokenFiles(t *testing.T) {
	files := map[string]string{
		"plain":                  "abc",
		"with CRLF":              "abc\r\n",
		"with a byte order mark": "\uFEFFabc",
		"in UTF-16":              "\xFF\xFEa\x00b\x00c\x00",
	}

	buildBoth(t)
	for _, language := range clientLanguages {
		t.Run(language.name, func(t *testing.T) {
			t.Parallel()
			introduction, _, _ := strings.Cut(latest.readFile(t, language.readme), "\n## ")

			compareFacts(t, func(v *version) (accepted []string) {
				command := language.prepare(t, v.sourceDir(), parseReadme(t, introduction))
				for form, content := range files {
					s := current.serve(t, "REDIS_MODE=memory", "API_TOKEN_FILE="+tempFile(t, "abc"))
					settings := append(s.client(), "API_TOKEN_FILE="+tempFile(t, content))
					if takesFirstLock(t, sidecartest.Command(t, command[0], settings, command[1:]...)) {
						accepted = append(accepted, form)
					}
				}
				return accepted
			})
		})
	}
}

// takesFirstLock reports whether a README's program completes its first example.
func takesFirstLock(t *testing.T, program *exec.Cmd) bool {
	// sidecartest.Launch would fail the test for the panic with which the Go program reports an error.
	output := new(sidecartest.Output)
	program.Stdout = output
	program.Stderr = output
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}

	exited := make(chan struct{})
	go func() {
		_ = program.Wait() // the output is the result
		close(exited)
	}()

	saved := func() bool { return strings.Contains(output.String(), "saved\n") }
	verify.Eventually(t, "the program saves or exits", func() bool { return saved() || verify.IsClosed(exited) })
	_ = program.Process.Kill() // it may have exited
	<-exited
	return saved()
}
