package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// These tests run the blocks of this section. The Python client's own tests run its README.
const stoppingSection = "Stop and finish work"

// In each program, the first step fails at once if FAIL is set, and the second is slow.
const (
	goSteps = `package main
import ("context"; "errors"; "fmt"; "os"; "time"; "golang.org/x/sync/errgroup"; "github.com/locksidecar/locksidecar/client")
const order, orderID = 42, "42"
func save(context.Context, int) error { if os.Getenv("FAIL") != "" { return errors.New("failed") }; return nil }
func notify(context.Context, int) error { time.Sleep(300 * time.Millisecond); fmt.Println("step ended"); return nil }
func run(ctx context.Context, locks *client.Client) error { %s }
func main() { locks, _ := client.New(client.Config{}); if run(context.Background(), locks) != nil { os.Exit(1) } }`

	javaSteps = `import io.github.locksidecar.*;
import java.util.concurrent.*;
public class Steps {
	static String order = "42", orderId = "42";
	static void save(String order) { if (System.getenv("FAIL") != null) throw new IllegalStateException(); }
	static void notifyCustomer(String order) { java.util.concurrent.locks.LockSupport.parkNanos(300_000_000); System.out.println("step ended"); }
	public static void main(String[] args) throws Exception {
		var locks = new LockClient();
		try { %s } catch (CompletionException e) { System.exit(1); }
	}
}`

	nodeSteps = `import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from %q;
const [order, orderId] = [42, '42'];
const save = async () => { if (process.env.FAIL) throw new Error('failed'); };
const notify = () => sleep(300).then(() => console.log('step ended'));
async function startDueJobs() {
  console.log('step begins');
  for await (const _ of process.stdin);
  console.log('step ends', (await client.holders('dispatcher')).state);
}

const client = new Client();
const shutdown = new AbortController();
process.once('SIGTERM', () => { shutdown.abort(); sleep(300).then(() => console.log('stopping')); });
const locks = {
  once: (key, id, work) => client.once(key, id, { signal: shutdown.signal }, work),
  lead: (key, work) => client.lead(key, { signal: shutdown.signal }, work),
};
%s`

	// After SIGTERM, it stops slowly, says whether the lock is still held, and exits 0.
	sendInvoice = `#!/bin/sh
trap 'sleep 0.3; locksidecar status -q invoice@42 && echo "stopped under the lock"; exit 0' TERM
while [ -n "$HANG" ]; do echo started; sleep 0.05; done
echo "step ended"
[ -z "$FAIL" ]
`
)

func writeFile(t *testing.T, name, text string) (path string) {
	// A concurrent fork would inherit the open file, and executing it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()

	path = filepath.Join(t.TempDir(), name)
	verify.NoError(t, os.WriteFile(path, []byte(text), 0o700))
	return path
}

// wantOneSuccess checks that a failed step fails once when all steps have ended, and that only a success is recorded.
func wantOneSuccess(t *testing.T, s sidecar, command []string) {
	run := func(exitCode int, env ...string) string {
		cmd := sidecartest.Command(t, command[0], []string{"URL=" + s.URL}, command[1:]...)
		cmd.Env = append(cmd.Env, env...)
		return sidecartest.Launch(t, cmd).WantExit(exitCode).Stdout.String()
	}
	verify.Equal(t, "output of the failed run", run(1, "FAIL=1"), "step ended\n")
	verify.Equal(t, "output of the retry", run(0), "step ended\n")
	verify.Equal(t, "output after the success", run(0), "")
}

func TestGoReadmeWaitsForEveryStep(t *testing.T) {
	t.Parallel()
	block := readmeBlocks(t, "client/README.md", stoppingSection, 1)[0]
	binary := filepath.Join(t.TempDir(), "steps")
	compile(t, "go", "build", "-buildvcs=false", "-o", binary, writeFile(t, "main.go", fmt.Sprintf(goSteps, block)))
	wantOneSuccess(t, startSidecar(t), []string{binary})
}

func TestJavaReadmeWaitsForEveryStep(t *testing.T) {
	t.Parallel()
	block := readmeBlocks(t, "clients/java/README.md", stoppingSection, 2)[0]
	wantOneSuccess(t, startSidecar(t), prepareJava(t, writeFile(t, "Steps.java", fmt.Sprintf(javaSteps, block))))
}

func TestNodeReadmeWaitsForEveryStep(t *testing.T) {
	t.Parallel()
	module := filepath.Join(sidecartest.Root, "clients/node/index.js")
	var programs []string
	for _, block := range readmeBlocks(t, "clients/node/README.md", stoppingSection, 3) {
		block = strings.Replace(block, "./send-invoice", writeFile(t, "send-invoice", sendInvoice), 1)
		programs = append(programs, writeFile(t, "steps.mjs", fmt.Sprintf(nodeSteps, module, block)))
	}

	t.Run("promises", func(t *testing.T) {
		wantOneSuccess(t, startSidecar(t), []string{"node", programs[0]})
	})

	t.Run("leader", func(t *testing.T) {
		cmd := sidecartest.Command(t, "node", []string{"URL=" + startSidecar(t).URL}, programs[1])
		step, err := cmd.StdinPipe()
		verify.NoError(t, err)
		leader := sidecartest.Launch(t, cmd)
		leader.Await("step begins")
		leader.Signal(syscall.SIGTERM)
		leader.Await("stopping")
		step.Close()
		verify.Equal(t, "output", leader.WantExit(0).Stdout.String(), "step begins\nstopping\nstep ends held\n")
	})

	t.Run("child_process", func(t *testing.T) {
		s := startSidecar(t)
		aborted := sidecartest.Launch(t, sidecartest.Command(t, "env", []string{"URL=" + s.URL}, "HANG=1", "node", programs[2]))
		aborted.Await("started")
		aborted.Signal(syscall.SIGTERM)
		aborted.WantExit(1, "stopped under the lock", "AbortError")
		wantOneSuccess(t, s, []string{"node", programs[2]})
	})

	t.Run("leader_example", func(t *testing.T) {
		example, err := os.ReadFile(filepath.Join(sidecartest.Root, "examples/node/leader.mjs"))
		verify.NoError(t, err)
		program := strings.NewReplacer("'locksidecar'", fmt.Sprintf("%q", module), "sleep(50)", "sleep(60000, null, { signal })").
			Replace(string(example))
		verify.Contains(t, "the program", program, "sleep(60000")

		leader := sidecartest.Launch(t, sidecartest.Command(t, "node", []string{"URL=" + startSidecar(t).URL}, writeFile(t, "leader.mjs", program), "leader"))
		leader.Await("leading")
		leader.Signal(syscall.SIGTERM)
		verify.Equal(t, "stderr", leader.WantExit(0).Stderr.String(), "")
	})
}
