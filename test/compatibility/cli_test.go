package compatibility

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
)

func TestCommandsAndFlags(t *testing.T) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		commands := findAll(old.readFile(t, "docs/commands.md"), `^## locksidecar (\w+)$`)

		compareFacts(t, old, func(v *version) []string {
			facts := expandAll(v.readFile(t, "docs/commands.md"), "^\\| [^|]*`(--[\\w-]+)[^|]*\\| `([^`]+)` \\|", "$1 defaults to $2")

			for _, command := range append(commands, "") {
				code, help := v.run(t, nil, append(strings.Fields(command), "--help")...)
				facts = slices.Concat(facts,
					[]string{fmt.Sprintf("%s --help exits with code %d", command, code)},
					expandAll(help, `^ +(-\w), (--[\w-]+) `, command+" $1 is short for $2"),
					expandAll(help, `^ +(?:-\w, )?(--[\w-]+)  `, command+" $1 takes no value"),
					expandAll(help, `^ +(?:-\w, )?(--[\w-]+) \S+  `, command+" $1 takes a value"),
				)
			}
			return facts
		})
	})
}

func TestExitCodesAndOutputVariables(t *testing.T) {
	commandLines := []string{
		"version", "nonsense",
		"status k", "lock k", "lock k", "status k", "extend k", "ls",
		"exec -n k -- true", "exec -n -E 9 k -- true",
		"unlock k", "unlock k", "status lost",
		"exec k -- cat /nowhere", "exec k -- kill -9 0", "exec k -- /nowhere", "exec k -- /etc/hosts",
		"wait", "drain", "lock k", "quit", "ls --url unix:///nowhere",
	}

	forEachRelease(t, releases, func(t *testing.T, old *version) {
		collect := func(client, server *version) []string {
			s := server.serve(t, "REDIS_ADDRS="+redistest.Start(t).Addr())
			s.must(t, http.StatusCreated, "POST", "/locks/lost?renew=false&ttl=1s")
			s.stream(t, "GET", "/locks/lost", nil)

			var facts []string
			for i, line := range commandLines {
				code, out := client.run(t, []string{"URL=" + s.URL}, strings.Fields(line)...)
				facts = append(facts, fmt.Sprintf("%d. %s: exits with code %d", i, line, code))
				for _, name := range findAll(out, `^(\w+)=`) {
					facts = append(facts, fmt.Sprintf("%d. %s: prints %s", i, line, name))
				}
			}

			s.WaitExit()
			return facts
		}

		compareFacts(t, old, func(v *version) []string { return collect(v, v) })

		// An application image can contain an older client than its sidecar.
		compareFacts(t, old, func(v *version) []string { return collect(old, v) })
	})
}

// settingRow matches a row of docs/config.md whose default is a literal. It
// captures the name without its prefix, and the default.
const settingRow = "^\\| `LOCKSIDECAR_(\\w+)` \\|[^|]*\\| `([^`]+)` \\|"

func TestSettings(t *testing.T) {
	forEachRelease(t, releases, func(t *testing.T, old *version) {
		redis := redistest.Start(t)
		secretFile := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(secretFile, []byte("secret"), 0o600); err != nil {
			t.Fatal(err)
		}

		reference := old.readFile(t, "docs/config.md")
		allEmpty := expandAll(reference, "^\\| `LOCKSIDECAR_(\\w+)`", "$1=")
		defaults := slices.DeleteFunc(expandAll(reference, settingRow, "$1=$2"), func(setting string) bool {
			// The default ports may be in use, and the others are invalid with a single Redis.
			return anchored(`(\w*LISTEN=|REDIS_NODE_TIMEOUT=|ETCD_|KUBERNETES_|POSTGRES_).*`).MatchString(setting)
		})

		compareFacts(t, old, func(v *version) []string {
			// The sidecar must start with each of these configurations.
			for _, settings := range [][]string{
				defaults,
				{
					"REDIS_USERNAME=default", "REDIS_PASSWORD_FILE=" + secretFile, "API_TOKEN_FILE=" + secretFile,
					"STATE_DIR=" + t.TempDir(), "ALLOWED_HOSTS=a,b", "METRIC_KEYS=a,b/c", "DEFAULT_MAX_HOLD=1h",
					"SHUTDOWN_MODE=release", "SHUTDOWN_GRACE=25s", "KEY_PREFIX=", "LOG_LEVEL=debug",
				},
				{
					"REDIS_MODE=sentinel", "SENTINEL_MASTER=m", "SENTINEL_USERNAME_FILE=" + secretFile,
					"SENTINEL_PASSWORD=p", "SHUTDOWN_MODE=guarded",
				},
				{"REDIS_MODE=cluster", "REDIS_TLS=true", "REDIS_TLS_SERVER_NAME=redis"},
			} {
				v.start(t, append(settings, "REDIS_ADDRS="+redis.Addr())...).Kill()
			}

			code, out := v.run(t, allEmpty)
			page := v.readFile(t, "docs/config.md")
			return slices.Concat(
				[]string{fmt.Sprint("empty settings give exit code ", code)},
				expandAll(out, `(LOCKSIDECAR_\w+)`, "the error for empty settings names $1"),
				expandAll(page, "^\\| `(LOCKSIDECAR_\\w+)`", "$1 exists"),
				expandAll(page, settingRow, "LOCKSIDECAR_$1 defaults to $2"),
			)
		})
	})
}
