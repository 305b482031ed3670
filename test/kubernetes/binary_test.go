package kubernetes

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func (t *test) settings() []string {
	settings := []string{"HOLDER=shop/web-0", "STORE_TIMEOUT=5s"}
	for _, variable := range t.namespace.Env(t.server.URL) {
		settings = append(settings, strings.TrimPrefix(variable, "LOCKSIDECAR_"))
	}
	return settings
}

func (t *test) startSidecar() *sidecartest.Process {
	return sidecartest.Serve(t, sidecartest.Binary(t), t.settings()...)
}

func (t *test) startCommand(args ...string) *sidecartest.Process {
	return sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), t.settings(), args...))
}

func (t *test) readiness(sidecar *sidecartest.Process) (code int, body string) {
	t.Helper()
	response, err := http.Get(sidecar.Admin + "/readyz")
	t.check(err)
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	t.check(err)
	return response.StatusCode, string(text)
}

// binaryCases cover what users see.
func binaryCases(t *test) {
	t.run("a lock can be listed and broken", func(t *test) {
		sidecar := t.startSidecar()
		sidecar.Must(http.StatusCreated, "POST", "/locks/report", "ttl=5m")
		other := t.startSidecar()
		other.Must(http.StatusConflict, "POST", "/locks/report", "")

		t.startCommand("ls", "--all", "--url", other.URL).WantExit(0, "report", "shop/web-0")
		t.startCommand("break", "--yes", "report").WantExit(0)
		if got, want := t.lease("lock-report").Spec.HolderIdentity, "locksidecar/shop/web-0 (broken)"; got != want {
			t.Errorf("holderIdentity = %q, want %q", got, want)
		}
	})

	t.run("a missing permission is reported everywhere", func(t *test) {
		const problem = "may not create leases"
		t.namespace.Allow(allVerbsBut("create")...)
		sidecar := t.startSidecar()

		t.eventually("/readyz to name the verb and the remedy", func() bool {
			code, body := t.readiness(sidecar)
			return code == http.StatusServiceUnavailable && strings.Contains(body, problem) && strings.Contains(body, remedy)
		})
		if body := sidecar.Must(http.StatusServiceUnavailable, "POST", "/locks/k", ""); !strings.Contains(body, problem) || !strings.Contains(body, remedy) {
			t.Errorf("response = %s, want the verb and the remedy", body)
		}
		t.startCommand("exec", "--direct", "--nonblock", "k", "--", "true").WantExit(69, problem, remedy)
	})

	t.run("a short-lived process deletes unused Leases", func(t *test) {
		t.release(t.hold(t.openWith(clocks{-time.Hour, -time.Hour}), store.ClaimSpec{Key: "old"}), 0)

		// On a busy machine, a process can exit before its cleanup ends.
		t.eventually("the deletion", func() bool {
			t.startCommand("exec", "--direct", "k", "--", "true").WantExit(0)
			return slices.Equal(t.leaseNames(), []string{"lock-k"})
		})
	})
}
