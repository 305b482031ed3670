package postgres

import (
	"net/http"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Neon is durable without fsync, no failover of RDS Multi-AZ promotes a read replica, and Aurora
// refuses the functions that the restart guard needs. The server of this test looks like all three.
func TestStrictModeStartsOnlyIfEachFailedCheckIsAccepted(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t, "fsync=off")
	server.Exec("REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn FROM PUBLIC")
	server.StartStandby(postgrestest.Asynchronous)
	binary := sidecartest.Binary(t)
	accepting := func(checks string) []string {
		return []string{"POSTGRES_URL=" + server.URL(), "STRICT=true", "ACCEPTED_CHECKS=" + checks}
	}

	for accepted, other := range map[string]string{
		diagnosis.CheckPersistence: diagnosis.CheckReplicas,
		diagnosis.CheckReplicas:    diagnosis.CheckPersistence,
	} {
		settings := append(accepting(accepted), "LISTEN=127.0.0.1:0", "ADMIN_LISTEN=off")
		refused := sidecartest.Launch(t, sidecartest.Command(t, binary, settings))
		refused.WantExit(1, "LOCKSIDECAR_ACCEPTED_CHECKS", `"check":"`+other+`"`)
	}

	sidecar := sidecartest.Serve(t, binary, accepting("persistence,replicas")...)
	status, _ := sidecar.Do(http.MethodPost, "/locks/k", "")
	verify.Equal(t, "status of POST", status, http.StatusCreated)
}

func TestRestartGuardIsOnUnlessItsCheckIsAccepted(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	standby := primary.StartStandby(postgrestest.Asynchronous)
	binary := sidecartest.Binary(t)
	url := "POSTGRES_URL=" + postgrestest.URL(primary.Addr(), standby.Addr())
	post := func(sidecar *sidecartest.Process, key string) int {
		status, _ := sidecar.Do(http.MethodPost, "/locks/"+key, "")
		return status
	}

	strict := sidecartest.Serve(t, binary, url, "STRICT=true", "ACCEPTED_CHECKS=persistence")
	verify.Equal(t, "status before the failover", post(strict, "a"), http.StatusCreated)

	failOver(primary, standby)
	verify.Equal(t, "status with the default", post(sidecartest.Serve(t, binary, url), "b"), http.StatusServiceUnavailable)
	verify.Equal(t, "status with the check accepted", post(sidecartest.Serve(t, binary, url, "ACCEPTED_CHECKS=replicas"), "b"), http.StatusCreated)
}

func TestAtMostOnceRefusesAnAsynchronousStandby(t *testing.T) {
	t.Parallel()
	primary := postgrestest.Start(t)
	run := func(id string, settings ...string) *sidecartest.Process {
		settings = append(settings, "POSTGRES_URL="+primary.URL())
		args := []string{"exec", "--direct", "--at-most-once", "--id", id, "k", "--", "echo", "it_has_run"}
		return sidecartest.Launch(t, sidecartest.Command(t, sidecartest.Binary(t), settings, args...))
	}
	run("1").WantExit(0, "it_has_run")

	primary.StartStandby(postgrestest.Asynchronous)
	refused := run("2").WantExit(69, "synchronous_standby_names", "replicas to LOCKSIDECAR_ACCEPTED_CHECKS")
	verify.Equal(t, "the command's output", refused.Stdout.String(), "")
	run("2", "ACCEPTED_CHECKS=replicas").WantExit(0, "it_has_run")
}
