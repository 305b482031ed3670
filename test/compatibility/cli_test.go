package compatibility

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

func TestCommandsAndFlags(t *testing.T) {
	buildBoth(t)
	commands := findAll(latest.readFile(t, "docs/commands.md"), `^## locksidecar (\w+)$`)

	compareFacts(t, func(v *version) []string {
		var facts []string
		for _, section := range strings.Split(v.readFile(t, "docs/commands.md"), "\n## locksidecar ")[1:] {
			command, _, _ := strings.Cut(section, "\n")
			facts = append(facts, expandAll(section, "^\\| [^|]*`(--[\\w-]+)[^|]*\\| `([^`]+)` \\|", command+" $1 defaults to $2")...)
		}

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

	buildBoth(t)
	collect := func(client, server *version) []string {
		s := server.serve(t, "REDIS_ADDRS="+redistest.Start(t).Addr())
		s.must(t, http.StatusCreated, "POST", "/locks/lost?renew=false&ttl=1s")
		s.stream(t, "GET", "/locks/lost", nil)

		facts := commandFacts(t, client, s, commandLines)
		s.WaitExit()
		return facts
	}

	// An application image can contain an older client than its sidecar.
	checkPreserved(t, collect(latest, latest), collect(current, current), collect(latest, current))
}

func TestCommandsForRuns(t *testing.T) {
	commandLines := []string{
		"exec --id 1 job -- false", "exec --id 1 job -- env", "exec --id 1 job -- false", "exec --id 1 -E 9 job -- false",
		"exec --id 2 --keep 1h --shared job -- true", "exec --id 2 --direct job -- false",
		"status job", "status job -o json", "status job --id 1", "status job --id 1 -o json", "status job --id 1 -o env",
		"status job --id 1 --direct -o json", "ls --done -o json", "ls --all -o json", "ls --direct -o json",
		"break job --id 1 --yes -o json", "exec --id 1 job -- false",

		"lock job@3 --wait forever -o json", "exec --id 3 -n job -- true", "exec --id 3 -n -E 9 job -- true", "unlock job@3",
		"exec --wait forever --background-wait 1s --stop-daemons job -- env",

		"exec --id= job -- true", "exec --keep 1h job -- true", "exec --id 4 --keep 0s job -- true",
		"exec --cron nonsense job -- true", "exec --cron @daily --id 4 job -- true",
		"schema", "schema --schema pg_x", "schema --role=", "version -o json",
	}

	compareCommands(t, commandLines)
}

func TestCommandsForLastSuccess(t *testing.T) {
	commandLines := []string{
		"status job --succeeded-within 1h", "status job --succeeded-within 1h -o json",
		"exec --id 1 job -- true", "status job -o json",
		"status job --succeeded-within 1h", "status job --succeeded-within 1h -o json", "status job --succeeded-within 1h --direct -o json",
		"status job --succeeded-within 1ms", "status job --succeeded-within 0s", "status job --succeeded-within 1h -o env",
		"exec --id 2 --max-delay 1h job -- true", "exec --cron @daily --max-delay nonsense job -- true",
	}

	compareCommands(t, commandLines)
}

// compareCommands also mixes the versions, because an application image can contain an
// older or a newer client than its sidecar.
func compareCommands(t *testing.T, commandLines []string) {
	buildBoth(t)
	collect := func(client, server *version) []string {
		s := server.serve(t, stores.Single.Start(t).Settings("HOLDER=shop/pod")...)
		return commandFacts(t, client, s, commandLines)
	}

	checkPreserved(t, collect(latest, latest), collect(current, current), collect(latest, current), collect(current, latest))
}

// commandFacts runs command lines, and describes their exit codes and their output
// for programs. Only a line with --direct gets the settings of the sidecar's store.
func commandFacts(t *testing.T, client *version, s *sidecar, commandLines []string) []string {
	var facts []string
	for i, line := range commandLines {
		settings := s.client()
		if strings.Contains(line, "--direct") {
			settings = s.settings
		}
		code, out := client.run(t, settings, strings.Fields(line)...)

		results := append(expandAll(out, `^(\w+)=`, "prints $1"), fmt.Sprint("exits with code ", code))
		if strings.Contains(line, "-o json") {
			results = append(results, jsonFacts(firstJSONObject(t, line, out))...)
		}
		for _, result := range results {
			facts = append(facts, fmt.Sprintf("%d. %s: %s", i, line, result))
		}
	}
	return facts
}

// firstJSONObject separates a command's JSON from its messages on stderr.
func firstJSONObject(t *testing.T, line, output string) string {
	t.Helper()
	_, rest, _ := strings.Cut(output, "{")

	var object json.RawMessage
	if err := json.NewDecoder(strings.NewReader("{" + rest)).Decode(&object); err != nil {
		t.Errorf("%s prints %q, want a JSON object: %v", line, output, err)
	}
	return string(object)
}
