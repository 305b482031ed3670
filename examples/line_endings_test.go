package examples

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// With CRLF, the shell takes the carriage return for part of a line's last word. It does not find
// "exit\r", and continues. A comment at the end of such a line prevents that.
//
// The Compose files need no comment, because YAML converts line endings.
func TestScriptWithCRLFStartsNoCommandWithoutLock(t *testing.T) {
	wrappers := allWrappers(t)
	for _, file := range composeFiles {
		delete(wrappers, file)
	}
	for _, name := range []string{"bound.sh", "leader.sh"} {
		wrappers[name] = wrapper{map[string]string{name: readFile(t, "examples/shell/"+name)}, "./" + name + " report ./command.sh"}
	}

	statusExamples := strings.Split(strings.TrimSpace(helpExample(t, "status")), "\n")
	check := "token=1\n" + statusExamples[len(statusExamples)-1] + "\n\"$@\"\n"
	wrappers["help status"] = wrapper{map[string]string{"check": check}, "./check ./command.sh"}

	// A sidecar would let the scripts wait for a minute.
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
	}))
	t.Cleanup(refusing.Close)
	sidecar := &sidecartest.Process{URL: refusing.URL}

	forEachWrapper(t, wrappers, "refused", func(t *testing.T, w wrapper, shell []string) {
		dir := t.TempDir()
		call := strings.Replace(w.call, "sh with-lock", "./with-lock", 1)
		for name, code := range w.files {
			path := filepath.Join(dir, name)
			verify.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(pointAt(sidecar, code), "\n", "\r\n")), 0o600))

			// The kernel would refuse the first line, so the reader names the shell.
			verify.Contains(t, "the call", call, "./"+name)
			call = strings.Replace(call, "./"+name, strings.Join(shell, " ")+" "+shellQuote(path), 1)
		}

		// The last argument gets a carriage return, so a command without arguments would not be found.
		call = workFile.ReplaceAllString(call, "echo unreachable")
		script := printedScript{options: []string{"-c"}, code: call}.start(t, sidecar, []string{"sh"})
		if script.WaitExit() == 0 {
			t.Error("exit code = 0, want a failure")
		}
		verify.Equal(t, "output", script.Stdout.String(), "")
	})
}
