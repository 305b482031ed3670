package compatibility

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// These programs supply the application's side of a README's code, and its shutdown.

const goProgram = `package main

import ("context"; "os/signal"; "syscall"; "time"; "github.com/locksidecar/locksidecar/client")

const order, orderID, address = 42, "42", "10.0.0.7:8080"

func save(context.Context, int, int64) error { println("saved"); return nil }

func report(context.Context, *client.Lock, time.Time) error { return nil }

func check(results ...any) {
	for _, result := range results {
		if err, failed := result.(error); failed { panic(err) }
	}
}

func first(ctx context.Context) error {
	FIRST
	return err
}

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	check(first(ctx))
	locks, err := client.New(client.Config{})
	check(err)
	work := func(context.Context, *client.Lock) error { return nil }
	ROWS
	work = func(ctx context.Context, _ *client.Lock) error { println("leading"); <-ctx.Done(); return nil }
	check(LEADER)
	println("stopped")
}
`

func prepareGo(t *testing.T, source string, code readmeCode) []string {
	code.first = regexp.MustCompile(`^import .*`).ReplaceAllString(code.first, "")
	declaration := regexp.MustCompile(`^(for )?(\w+, err) := `)
	program := code.fill(goProgram, "{ key := %q; _ = key\n%s\n}\n", func(call string) string {
		switch match := declaration.FindStringSubmatch(call); {
		case schedulePattern.MatchString(call):
			return "go func() { check(" + call + ") }()"
		case match == nil:
			return "check(" + call + ")"
		case match[1] == "":
			return call + "; check(" + match[2] + ")"
		default:
			return call + " { check(" + match[2] + "); break }"
		}
	})

	binary := filepath.Join(t.TempDir(), "program")
	compile(t, "go", "build", "-C", filepath.Join(source, "client"), "-buildvcs=false", "-o", binary, writeProgram(t, "main.go", program))
	return []string{binary}
}

const pythonProgram = `import signal, sys, threading
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
order, id, cron, work = 42, "42", "0 3 * * *", lambda *_: None
save = lambda order, fence: print("saved")
start_due_jobs = lambda fence: print("leading")
FIRST
ROWS
try:
    exec('''LEADER''')
finally:
    print("stopped")
`

func preparePython(t *testing.T, source string, code readmeCode) []string {
	program := code.fill(pythonProgram, "key = %q\n%s\n", func(call string) string {
		switch {
		case strings.HasPrefix(call, "@"):
			return call + "\ndef decorated(): pass\ndecorated()"
		case strings.HasPrefix(call, "lock("):
			return "with locks." + call + ": pass"
		case schedulePattern.MatchString(call):
			return "threading.Thread(target=lambda key=key: locks." + call + ", daemon=True).start()"
		case strings.HasPrefix(call, "watch("):
			return "next(locks." + call + ")"
		default:
			return "locks." + call
		}
	})

	path := "PYTHONPATH=" + filepath.Join(source, "clients/python/src")
	return []string{"env", path, "/usr/bin/python3", "-Bu", writeProgram(t, "program.py", program)}
}

const nodeProgram = `const [order, orderId, address] = [42, '42', '10.0.0.7:8080'];
const save = async () => console.log('saved');
const startDueJobs = () => console.log('leading');
let work = () => {};
FIRST

// A leader and a schedule end when the option signal is aborted.
const shutdown = new AbortController();
process.once('SIGTERM', () => shutdown.abort());
const schedule = locks.schedule.bind(locks);
locks.schedule = (key, cron, ...rest) => schedule(key, cron, { ...rest.at(-2), signal: shutdown.signal }, rest.at(-1));
ROWS
work = ({ signal }) => new Promise((resolve) => {
  signal.addEventListener('abort', resolve);
  console.log('leading');
});

const lead = locks.lead.bind(locks);
locks.lead = (key, ...rest) => lead(key, { ...rest.at(-2), signal: shutdown.signal }, rest.at(-1));
process.once('beforeExit', () => console.log('stopped'));
LEADER
`

func prepareNode(t *testing.T, source string, code readmeCode) []string {
	program := code.fill(nodeProgram, "{ const key = %q;\n%s\n}\n", func(call string) string {
		if strings.HasPrefix(call, "for await") {
			return call + " break;"
		}
		if acquisition, ok := strings.CutPrefix(call, "await using "); ok { // the syntax needs Node.js 24
			return "const " + acquisition + "; await lock[Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]();"
		}
		if strings.HasPrefix(call, "locks.") && !schedulePattern.MatchString(call) {
			return "await " + call + ";"
		}
		return call + ";"
	})

	path := writeProgram(t, "program.mjs", program)
	module := filepath.Join(filepath.Dir(path), "node_modules/locksidecar")
	if err := os.CopyFS(module, os.DirFS(filepath.Join(source, "clients/node"))); err != nil {
		t.Fatal(err)
	}
	return []string{"node", path}
}

const javaProgram = `import io.github.locksidecar.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CancellationException;

public class Program {
	static String order = "42", orderId = "42", invoice = "invoice";
	static Duration ttl = Duration.ofMinutes(2), maxHold = Duration.ofHours(1);

	static void save(String order, long fencingToken) { System.out.println("saved"); }
	static void send(String invoice) {}
	static void send(java.time.Instant tick) {}
	static void route(List<Holder> holders) { throw new CancellationException(); }

	// It reacts to lost() as client-go's programs do to a lost lease.
	static void serveUntilInterrupted(Lock lock) throws InterruptedException {
		lock.lost().thenRun(() -> System.exit(1));
		System.out.println("leading");
		Thread.sleep(Long.MAX_VALUE);
	}

	public static void main(String[] args) throws Exception {
		Thread main = Thread.currentThread();
		Runtime.getRuntime().addShutdownHook(new Thread(() -> {
			main.interrupt();
			try { main.join(); } catch (InterruptedException e) {}
		}));
		FIRST
		ROWS
		try { LEADER; } catch (InterruptedException e) { System.out.println("stopped"); }
	}
}
`

func prepareJava(t *testing.T, source string, code readmeCode) []string {
	code.leader = strings.Replace(code.leader, "serveUntilInterrupted()", "serveUntilInterrupted(lock)", 1)
	const scope = "try { String key = %q;\n%s\n} catch (CancellationException watchEnded) {}\n"
	return compileJava(t, source, code.fill(javaProgram, scope, func(call string) string { return call + ";" }))
}

// compileJava compiles the class Program with the client of a source tree.
func compileJava(t *testing.T, source, program string) (command []string) {
	path := writeProgram(t, "Program.java", program)
	classes := filepath.Dir(path)
	client, _ := filepath.Glob(filepath.Join(source, "clients/java/src/main/java/io/github/locksidecar/*.java")) // the pattern is valid
	compile(t, "javac", append([]string{"-J-XX:TieredStopAtLevel=1", "-d", classes, path}, client...)...)
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", classes, "Program"}
}
