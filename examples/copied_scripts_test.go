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
// "exit\r", and continues. The scripts therefore do not end such a line with exit.
func TestScriptWithCRLFStartsNoCommandWithoutLock(t *testing.T) {
	wrappers := copiedWrappers(t)
	for _, name := range []string{"bound.sh", "leader.sh"} {
		wrappers[name] = wrapper{map[string]string{name: readFile(t, "examples/shell/"+name)}, "./" + name + " report ./command.sh"}
	}

	forEachWrapper(t, wrappers, "refused", func(t *testing.T, w wrapper, shell []string) {
		// The kernel would refuse the first line, so the reader names the shell.
		w.wantNoCommandWithoutLock(t, "\r\n", strings.Join(shell, " ")+" ")
	})
}

// An interactive zsh has no comments by default. It refuses "exit # text" because of the
// arguments, and continues. The scripts therefore have a semicolon before such a comment.
func TestScriptPastedIntoZshStartsNoCommandWithoutLock(t *testing.T) {
	for name, w := range copiedWrappers(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w.wantNoCommandWithoutLock(t, "\n", "zsh -fis +o zle +o monitor <")
		})
	}
}

// copiedWrappers returns the scripts that a reader copies from the manual or the help. It omits
// the Compose files, because YAML converts line endings.
func copiedWrappers(t *testing.T) map[string]wrapper {
	wrappers := allWrappers(t)
	for _, file := range composeFiles {
		delete(wrappers, file)
	}

	statusExamples := strings.Split(strings.TrimSpace(helpExample(t, "status")), "\n")
	check := "lock_token=1\n" + statusExamples[len(statusExamples)-1] + "\n\"$@\"\n"
	wrappers["help status"] = wrapper{map[string]string{"check": check}, "./check ./command.sh"}
	return wrappers
}

// wantNoCommandWithoutLock saves the wrapper's files with lineEnd, and calls each with prefix
// before its path. Every request is refused.
func (w wrapper) wantNoCommandWithoutLock(t *testing.T, lineEnd, prefix string) {
	t.Helper()

	// A sidecar would let the scripts wait for a minute.
	refusing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
	}))
	t.Cleanup(refusing.Close)
	sidecar := &sidecartest.Process{URL: refusing.URL}

	dir := t.TempDir()
	call := strings.Replace(w.call, "sh with-lock", "./with-lock", 1)
	for name, code := range w.files {
		path := filepath.Join(dir, name)
		verify.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(pointAt(sidecar, code), "\n", lineEnd)), 0o600))
		verify.Contains(t, "the call", call, "./"+name)
		call = strings.Replace(call, "./"+name, prefix+shellQuote(path), 1)
	}

	// With CRLF, the last argument gets a carriage return, so a command without arguments would not be found.
	call = workFile.ReplaceAllString(call, "echo unreachable")
	script := printedScript{options: []string{"-c"}, code: call}.start(t, sidecar, []string{"sh"})
	if script.WaitExit() == 0 {
		t.Error("exit code = 0, want a failure")
	}
	verify.Equal(t, "output", script.Stdout.String(), "")
}
