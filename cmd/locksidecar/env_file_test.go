package main

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// hostWithEnvFile returns a host without settings in its environment, and its --env-file flag.
func hostWithEnvFile(t *testing.T, more string) (host commander, flag string) {
	t.Helper()
	content := "export LOCKSIDECAR_REDIS_ADDRS=" + redistest.Start(t).Addr() + " # ours\r\nLOCKSIDECAR_REDIS_RESTART_GUARD=0s\n" + more
	return commander{t: t}, "--env-file=" + writeFile(t, content)
}

func TestJobDoesNotInheritTheEnvFile(t *testing.T) {
	t.Parallel()
	host, flag := hostWithEnvFile(t, "LOCKSIDECAR_HOLDER=file\nLOCKSIDECAR_SHUTDOWN_GRACE='10s'\nOTHER=file\n")
	host.env = []string{"HOLDER=environment"}

	job := host.want(0, "exec --direct "+flag+" --id monday report -- env", "LOCKSIDECAR_HOLDER=environment")
	for _, text := range []string{"REDIS_ADDRS", "=file"} {
		if strings.Contains(job.Stdout.String(), text) {
			t.Errorf("the job's environment contains %s", text)
		}
	}
	verify.Equal(t, "stderr", job.Stderr.String(), "")
	host.want(75, flag+" status --direct report --id monday -o json", `"pod":"file"`)
}

func TestAdviceRepeatsTheEnvFile(t *testing.T) {
	t.Parallel()
	host, flag := hostWithEnvFile(t, "LOCKSIDECAR_URL=unix:///nonexistent\n")
	host.want(0, "exec --direct "+flag+" --id monday report -- true")

	host.want(75, "break report --id mondya --yes "+flag, "locksidecar ls --done --direct "+flag)
	host.want(exitUnavailable, "ls "+flag, "/nonexistent", "locksidecar wait --max 30s "+flag)
	host.want(exitUsage, "status "+flag, "locksidecar ls --all "+flag)

	advice := "locksidecar break report@monday " + flag + " --direct"
	host.want(75, "status --direct report --id monday "+flag, advice)
	host.shell(0, "echo y | "+advice)
	host.want(3, "exec --direct "+flag+" --id monday report -- sh "+writeFile(t, "exit 3"))
}

func TestEveryCommandReportsAnInvalidEnvFile(t *testing.T) {
	t.Parallel()
	host := commander{t: t, env: []string{"REDIS_ADDRS=" + redistest.Start(t).Addr()}}
	invalid := writeFile(t, "\nLOCKSIDECAR_REDIS_PASSWORD=hunter'2\n")

	for _, line := range []string{"", "dev", "exec --direct k -- true", "schedule k @daily -- true", "lock k", "break k", "ls", "wait", "schema"} {
		host.want(exitConfig, "--env-file /missing.env "+line, "/missing.env", "no such file")
		if p := host.want(exitConfig, "--env-file "+invalid+" "+line, invalid, "line 2"); strings.Contains(p.Stderr.String(), "hunter") {
			t.Errorf("%s: stderr = %q, want no password", line, &p.Stderr)
		}
	}

	host.want(0, "release-on-exit --env-file /missing.env", "/missing.env") // a failed hook kills its container
	host.want(exitUsage, "ls --env-file=", "must not be empty")
	host.want(exitUsage, "ls --env-file=a --env-file=b", "only one file")
}

func TestBreakNamesAnEnvFileWithoutAStore(t *testing.T) {
	t.Parallel()
	empty := writeFile(t, "")
	commander{t: t}.want(exitConfig, "break --direct report --env-file "+empty, empty+" names no store")
}

func TestClientsReadTheEnvFile(t *testing.T) {
	t.Parallel()
	token := "API_TOKEN_FILE=" + writeFile(t, "a-token-of-some-length\n")
	p := startPod(t, "REDIS_MODE=memory", token)
	flag := " --env-file " + writeFile(t, "LOCKSIDECAR_URL="+p.URL+"\nLOCKSIDECAR_"+token+"\nLOCKSIDECAR_POSTGRES_SCHEMA=shop_locks")

	host := commander{t: t}
	host.want(0, "lock report"+flag)
	host.want(0, "__complete unlock"+flag+" rep", "report")
	host.want(0, "__complete ls --env-file /etc/", "ShellCompDirectiveDefault")
	host.want(0, "__complete ls --token-file /etc/", "ShellCompDirectiveDefault")
	host.want(0, "schema"+flag, "shop_locks")
}
