package troubleshooting

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/stores"
)

// site is a store with the pods of the namespace shop. The operator's shell is in the
// application container of the pod web-0, so it has that sidecar's URL and no other setting.
type site struct {
	*testing.T
	store *stores.Store

	pods         map[string]*pod
	steps        []step            // those that have not run yet
	identifiers  map[string]string // the real values of those on the page
	replacements []string          // pairs of other text in the page's commands, and its real value

	last *sidecartest.Process // of the latest step
}

// pod is a running sidecar.
type pod struct {
	*sidecartest.Process
	settings []string
}

func newSite(t *testing.T, store *stores.Store, steps []step) *site {
	return &site{T: t, store: store, steps: steps, pods: make(map[string]*pod), identifiers: make(map[string]string)}
}

// startPod starts a sidecar and waits until it grants locks. The settings override those of the store.
func (s *site) startPod(name string, settings ...string) *pod {
	s.Helper()
	settings = slices.Concat(s.store.Settings(), []string{"POD_NAMESPACE=shop", "POD_NAME=" + name}, settings)
	p := &pod{sidecartest.Serve(s.T, sidecartest.Binary(s.T), settings...), settings}
	s.pods[name] = p
	s.launch(p, "locksidecar wait --store --max 1m").WantExit(0)
	return p
}

// launch starts a shell command in the application container of a pod.
func (s *site) launch(p *pod, command string) *sidecartest.Process {
	s.Helper()
	cmd := sidecartest.Command(s.T, "sh", []string{"URL=" + p.URL}, "-c", command)
	return sidecartest.Launch(s.T, cmd)
}

// follow runs the remaining steps.
func (s *site) follow() {
	s.Helper()
	for len(s.steps) > 0 {
		s.next()
	}
}

// next runs one step and checks its output.
func (s *site) next() {
	s.Helper()
	s.start()()
}

// start starts one step. The result waits for its end and checks its output.
func (s *site) start() (finish func()) {
	s.Helper()
	step := s.steps[0]
	s.steps = s.steps[1:]
	process := s.launch(s.pods["web-0"], "exec 2>&1\n"+s.shellFunctions()+s.localize(step.command))
	s.last = process

	return func() {
		s.Helper()
		process.WaitExit()
		got, real := normalize(process.Stdout.String())
		want, documented := normalize(step.output)
		if got != want {
			s.Fatalf("$ %s\n%s\nwant:\n%s", step.command, &process.Stdout, step.output)
		}

		for i, id := range documented {
			if known, ok := s.identifiers[id]; ok && known != real[i] {
				s.Fatalf("$ %s\n%s\nwant %s where the page has %s", step.command, &process.Stdout, known, id)
			}
			s.identifiers[id] = real[i]
		}
	}
}

var number = regexp.MustCompile(`\d+`)

// localize replaces the page's addresses and identifiers in a command.
func (s *site) localize(command string) string {
	command = strings.NewReplacer(s.replacements...).Replace(command)
	command = number.ReplaceAllStringFunc(command, func(id string) string {
		if real, ok := s.identifiers[id]; ok {
			return real
		}
		return id
	})

	own := s.pods["web-0"]
	return strings.NewReplacer(
		"localhost:5625", strings.TrimPrefix(own.URL, "http://"),
		"localhost:5626", strings.TrimPrefix(own.Admin, "http://"),
	).Replace(command)
}

// shellFunctions defines psql, and a kubectl that knows exec and logs. A logs command that
// names no pod prints the logs of all.
func (s *site) shellFunctions() string {
	logs := s.TempDir()
	var cases strings.Builder
	for name, p := range s.pods {
		if err := os.WriteFile(filepath.Join(logs, name), []byte(p.Stdout.String()+p.Stderr.String()), 0o600); err != nil {
			s.Fatal(err)
		}

		variables := "'" + strings.Join(sidecartest.Variables(p.settings), "' '") + "' LOCKSIDECAR_URL=" + p.URL
		fmt.Fprintf(&cases, `"exec "*" %s "*) while [ "$1" != /locksidecar ]; do shift; done; shift; env %s locksidecar "$@";;`+"\n", name, variables)
		fmt.Fprintf(&cases, `logs*" %s "*) cat '%s/%[1]s';;`+"\n", name, logs)
	}

	functions := fmt.Sprintf("kubectl() { case \"$* \" in\n%slogs*) cat '%s'/*;;\n*) echo \"unknown command: kubectl $*\";;\nesac; }\n", &cases, logs)
	if s.store.Database != nil {
		functions += fmt.Sprintf("psql() { '%s' -X '%s' \"$@\"; }\n", postgrestest.Program("psql"), s.store.Database.OwnerURL())
	}
	return functions
}
