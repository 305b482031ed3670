package examples

import (
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	redisPage     = "docs/deploy/stores/redis.md"
	adminPassword = "a$dmin%s" // neither the shell nor printf may interpret it
)

// pasteAsAdministrator runs commands beside the file "password". As in an interactive shell, a
// failure does not end them.
func pasteAsAdministrator(t *testing.T, sidecar *sidecartest.Process, password, commands string) *sidecartest.Process {
	t.Helper()
	term := newTerminal(t, sidecar)
	term.save("password", password+"\n")
	return term.start("set +e\n" + commands)
}

func startWithGuard(t *testing.T, addr, guard string, settings ...string) *sidecartest.Process {
	t.Helper()
	return sidecartest.Start(t, append([]string{"REDIS_MODE=single", "REDIS_ADDRS=" + addr,
		"REDIS_PASSWORD=" + adminPassword, "DEFAULT_TTL=10s", "REDIS_RESTART_GUARD=" + guard}, settings...)...)
}

// addDocumentedUser returns the settings with which a sidecar logs in as that user.
func addDocumentedUser(t *testing.T, servers ...*redistest.Server) []string {
	t.Helper()
	for _, rules := range findAll(t, redisPage, "<!-- acl: (?:single|checks) -->\n```\nACL SETUSER locksidecar (.*)") {
		for _, server := range servers {
			server.SetUser("locksidecar", strings.Fields(strings.Replace(rules[1], "PASSWORD", "own-password", 1))...)
		}
	}
	return []string{"REDIS_USERNAME=locksidecar", "REDIS_PASSWORD=own-password"}
}

func replacementCommands(t *testing.T, from, to *redistest.Server) string {
	t.Helper()
	oldHost, oldPort, _ := strings.Cut(from.Addr(), ":")
	newHost, newPort, _ := strings.Cut(to.Addr(), ":")
	placeholders := strings.NewReplacer("OLD_HOST", oldHost, "OLD_PORT", oldPort, "NEW_HOST", newHost, "NEW_PORT", newPort)
	return placeholders.Replace(findBlock(t, redisPage, "REPLICAOF"))
}

func TestReplacingARedisServerKeepsItsLocks(t *testing.T) {
	t.Parallel()
	for _, user := range []string{"default", "locksidecar"} {
		t.Run(user, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Config{Password: adminPassword}.StartMany(t, 2)
			var login []string
			if user != "default" {
				login = addDocumentedUser(t, servers...)
			}

			// Like a Service, the link leaves open connections with the old server.
			service := faultproxy.StartLink(t, faultproxy.LinkConfig{Listen: "127.0.0.1:0", Upstreams: []string{servers[0].Addr()}, Protocol: faultproxy.EachWrite})
			holder := startWithGuard(t, service.Addr(), "10s", login...)
			other := startWithGuard(t, service.Addr(), "10s", login...)
			holder.Must(201, "POST", "/locks/report", "wait=30s")

			pasteAsAdministrator(t, holder, adminPassword, replacementCommands(t, servers[0], servers[1])).WantExit(0, "\nmaster\n")
			service.SetUpstream(servers[1].Addr())

			// The commands refuse a new server that has data. Otherwise a second run leaves no master.
			pasteAsAdministrator(t, holder, adminPassword, replacementCommands(t, servers[0], servers[1])).WantExit(1, "must be empty")

			// This waits for the restart guard, so the held lock needs a renewal on the new server.
			other.Must(201, "POST", "/locks/new", "wait=30s")
			servers[0].Kill()
			holder.Must(200, "GET", "/locks/report", "")
			other.Must(409, "POST", "/locks/report", "")
		})
	}
}

func TestReplacingARedisServerStopsIfAUserIsMissing(t *testing.T) {
	t.Parallel()
	servers := redistest.Config{Password: adminPassword}.StartMany(t, 2)
	sidecar := startWithGuard(t, servers[0].Addr(), "0s", addDocumentedUser(t, servers[0])...)

	pasteAsAdministrator(t, sidecar, adminPassword, replacementCommands(t, servers[0], servers[1])).WantExit(1, "< locksidecar")
	sidecar.Must(201, "POST", "/locks/report", "")
}

// FAILOVER pauses the old server's writes until the new one has caught up.
func TestReplacingARedisServerStopsIfTheNewOneLags(t *testing.T) {
	t.Parallel()
	servers := redistest.Config{Password: adminPassword}.StartMany(t, 2)
	host, port, _ := strings.Cut(servers[0].Addr(), ":")
	servers[1].Do("CONFIG", "SET", "masterauth", adminPassword)
	servers[1].Do("REPLICAOF", host, port)
	servers[0].AwaitReplicated(1)
	verify.Eventually(t, "the new server is empty", func() bool { return servers[1].Do("DBSIZE") == int64(0) })
	servers[1].Do("CLIENT", "PAUSE", time.Hour.Milliseconds(), "WRITE")

	sidecar := startWithGuard(t, servers[0].Addr(), "0s")
	sidecar.Must(201, "POST", "/locks/report", "")
	pasteAsAdministrator(t, sidecar, adminPassword, replacementCommands(t, servers[0], servers[1])).WantExit(1, "Failed: check each server")
	sidecar.Must(201, "POST", "/locks/new", "")
	sidecar.Must(200, "GET", "/locks/report", "")
}

func TestAdviceEndsThePauseOfAMistypedRestartGuard(t *testing.T) {
	t.Parallel()
	server := redistest.Config{Password: adminPassword}.Start(t)
	sidecar := startWithGuard(t, server.Addr(), "10s")
	mistyped := startWithGuard(t, server.Addr(), "30h")
	warning := sidecar.Await("restart guard of 30h")
	mistyped.Kill()
	verify.Contains(t, "the response", sidecar.Call("POST", "/locks/report").Body, "store_recovering")

	firstAdvice, _, _ := strings.Cut(warning, "LOCKSIDECAR_REDIS_RESTART_GUARD=30h")
	for place, text := range map[string]string{
		"the warning's first advice": firstAdvice,
		"the error's page":           findAll(t, "docs/problems.md", `id="store_recovering".*`)[0][0],
		"troubleshooting":            findAll(t, "docs/operate/troubleshooting.md", `(?s)### Redis has restarted.*?\n#`)[0][0],
	} {
		verify.Contains(t, place, text, "longer value")
		verify.Contains(t, place, text, "redis.md#change-or-turn-off-the-restart-guard")
	}

	commands := strings.ReplaceAll(findBlock(t, redisPage, "'lock:#guard' off"), "redis.example.com", strings.Replace(server.Addr(), ":", " -p ", 1))
	pasteAsAdministrator(t, sidecar, "wrong", commands).WantExit(1, "WRONGPASS")
	pasteAsAdministrator(t, sidecar, adminPassword, commands).WantExit(0)
	sidecar.Must(201, "POST", "/locks/report", "wait=30s")
}

// Redis checks the transactions in its append-only file against the default user's permissions.
// See https://github.com/redis/redis/issues/14541.
func TestLockOutlastsARestartWithTheDefaultUserDisabled(t *testing.T) {
	t.Parallel()
	disable := findAll(t, redisPage, "`(user default off[^`]*)`")[0][1]
	server := redistest.Start(t, "appendonly yes", "appendfsync always", disable, "user app on >own-password ~* &* +@all")
	login := []string{"REDIS_USERNAME=app", "REDIS_PASSWORD=own-password"}

	startWithGuard(t, server.Addr(), "0s", login...).Must(201, "POST", "/locks/report", "ttl=1h")
	server.Restart()
	startWithGuard(t, server.Addr(), "0s", login...).Must(409, "POST", "/locks/report", "")
}
