package examples

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// A plain with statement would block the event loop while another task holds the lock.
func TestAdviceForAnAsyncContextManager(t *testing.T) {
	t.Parallel()
	statement := findAll(t, "clients/python/README.md", "or `([^`]*)` for `@asynccontextmanager`")[0][1]
	const program = `import asyncio, contextlib, locksidecar
locks, working = locksidecar.Client(), []

@contextlib.asynccontextmanager
async def locked():
    %s locks.lock("report", wait=10):
        yield

async def task(number):
    async with locked():
        working.append(number)
        await asyncio.sleep(0.05)
        print("workers:", len(working))
        working.remove(number)

async def main():
    await asyncio.gather(*map(task, range(5)))

asyncio.run(main())`

	tasks := startProgram(newTerminal(t, sidecartest.Start(t)), "python", fmt.Sprintf(program, statement))
	verify.Equal(t, "output of five tasks", tasks.WantExit(0).Stdout.String(), strings.Repeat("workers: 1\n", 5))
}

// Like a library's once, the command must run different IDs in parallel, and each of them once.
func TestAdviceToReplaceOnceWithExec(t *testing.T) {
	t.Parallel()
	flags := findAll(t, "docs/guarantees.md", "Use `(--id.*?)` in place of `once`")[0][1]
	term := newTerminal(t, sidecartest.Start(t))
	startRun := func(id, options, work string) *sidecartest.Process {
		return term.start(fmt.Sprintf("exec locksidecar exec %s %s send-invoice -- sh -c %s", strings.Replace(flags, "ID", id, 1), options, shellQuote(work)))
	}

	first := startRun("1", "", "echo working; until [ -e finish ]; do sleep 0.05; done")
	first.Await("working")
	startRun("2", "--nonblock", "echo parallel").WantExit(0, "parallel")
	startRun("1", "--nonblock", "true").WantExit(75)

	term.save("finish", "")
	first.WantExit(0)
	startRun("1", "", "exit 3").WantExit(0, "skipped")
}

// Without the token, the repetition releases the lock of the next worker on that sidecar.
func TestAdviceToRepeatADelete(t *testing.T) {
	t.Parallel()
	parameter := findAll(t, curlGuide, "Repeat a DELETE.*Send the `(\\w+)`")[0][1]
	sidecar := sidecartest.Start(t)

	token := regexp.MustCompile(`"fencing_token":(\d+)`).FindStringSubmatch(sidecar.Must(201, "POST", "/locks/report", ""))[1]
	release := "/locks/report?" + parameter + "=" + token
	sidecar.Must(204, "DELETE", release, "")

	sidecar.Must(201, "POST", "/locks/report", "")
	sidecar.Do("DELETE", release, "")
	sidecar.Must(200, "GET", "/locks/report", "")
}

// Without the shell's exec, a leader's work could not finish its shutdown.
func TestLeaderManifestsLetTheWorkShutDown(t *testing.T) {
	for _, name := range []string{"deployment", "kustomize/deployment", "statefulset", "without-chart", "leader-service"} {
		findAll(t, "examples/kubernetes/"+name+".yaml", `(?s)locksidecar, exec, .*- -ec\n.*\n +exec \w`)
	}
}
