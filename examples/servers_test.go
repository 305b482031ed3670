package examples

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func TestLeaderInFastAPI(t *testing.T) {
	t.Parallel()
	// Debian's FastAPI is older than 0.93, which added the parameter lifespan.
	const serve = `
import uvicorn
app.router.lifespan_context = lifespan
uvicorn.run(app, host="127.0.0.1", port=0)
`
	term := newTerminal(t, sidecartest.Start(t))
	term.save("server.py", readFile(t, "examples/servers/fastapi_leader.py")+serve)
	handOver(t, term.sidecar, 0, func() *sidecartest.Process {
		return term.start("PYTHONPATH=clients/python/src exec /usr/bin/python3 server.py")
	})
}

func TestLeaderInSpring(t *testing.T) {
	t.Parallel()
	const program = `import org.springframework.context.annotation.AnnotationConfigApplicationContext;
public class Server {
	public static void main(String[] args) { new AnnotationConfigApplicationContext(Leader.class).registerShutdownHook(); }
}`

	sidecar := sidecartest.Start(t)
	command := springCommand(t, program, addLifecycleDefaults(readFile(t, "examples/servers/Leader.java")))
	handOver(t, sidecar, 128+int(syscall.SIGTERM), func() *sidecartest.Process { return start(t, sidecar, command...) })
}

// addLifecycleDefaults adapts a SmartLifecycle to Debian's Spring, which lacks the default methods of 5.1.
func addLifecycleDefaults(class string) string {
	const defaults = `{
	public boolean isAutoStartup() { return true; }
	public int getPhase() { return Integer.MAX_VALUE; }
	public void stop(Runnable callback) { stop(); callback.run(); }`
	return strings.Replace(class, "{", defaults, 1)
}

// springCommand compiles the class Server and its components with Spring and the Java client, and
// returns its command.
func springCommand(t *testing.T, code string, components ...string) []string {
	t.Helper()
	source := writeScript(t, "Server.java", code)
	client, err := compileJava()
	if err != nil {
		t.Fatal(err)
	}
	classPath := filepath.Dir(source) + ":" + client
	for _, name := range []string{"spring3-core", "spring3-beans", "spring3-context", "spring3-aop", "spring3-expression", "commons-logging"} {
		classPath += ":/usr/share/java/" + name + ".jar"
	}

	compile := []string{"javac", "-cp", classPath, "-d", filepath.Dir(source), source}
	for _, component := range components {
		compile = append(compile, writeScript(t, "Example.java", component))
	}
	start(t, new(sidecartest.Process), compile...).WantExit(0)
	return []string{"java", "-XX:TieredStopAtLevel=1", "-cp", classPath, "Server"}
}

// handOver passes the lock between replicas by a crash, a loss and a shutdown.
func handOver(t *testing.T, sidecar *sidecartest.Process, exitCode int, startReplica func() *sidecartest.Process) {
	startStandby := func() *sidecartest.Process {
		standby := startReplica()
		awaitWaiting(t, sidecar)
		if output := standby.Stdout.String(); output != "" {
			t.Fatalf("output of the standby = %q, want none", output)
		}
		return standby
	}

	first := startReplica()
	first.Await("working")
	second := startStandby()
	first.Kill()
	second.Await("working")

	third := startStandby()
	sidecar.Must(204, "DELETE", "/locks/leader/shop?force=true", "")
	third.Await("working")
	awaitWaiting(t, sidecar)

	steps := second.Stdout.String()
	third.Signal(syscall.SIGTERM)
	third.WantExit(exitCode)
	verify.Eventually(t, "the second replica leads again", func() bool { return second.Stdout.String() != steps })
}

// The interrupt of a loss arrives while a leader's cleanup shuts down its scheduler. The common pool is busy.
func TestAdviceForSpringScheduler(t *testing.T) {
	const program = `import java.util.concurrent.*;
public class Server {
	public static void main(String[] args) {
		System.setProperty("java.util.concurrent.ForkJoinPool.common.parallelism", "2");
		var busy = new Semaphore(0);
		for (int i = 0; i < 2; i++) CompletableFuture.runAsync(() -> { busy.release(); new Semaphore(0).acquireUninterruptibly(); });
		busy.acquireUninterruptibly(2);

		var scheduler = new org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler();
		scheduler.setAwaitTerminationSeconds(60);
		scheduler.initialize();
		var started = new CompletableFuture<Void>();
		var step = scheduler.submit(() -> {
			started.complete(null);
			new CompletableFuture<>().completeOnTimeout(0, 1, TimeUnit.SECONDS).join(); // slow, and ignores interrupts
		});
		started.join();
		Thread.currentThread().interrupt();
		%s;
		System.out.println("the step has ended: " + step.isDone());
	}
}`
	t.Parallel()
	advice := findAll(t, "clients/java/README.md", "`([^`]*scheduler::shutdown[^`]*)`")[0][1]
	start(t, new(sidecartest.Process), springCommand(t, fmt.Sprintf(program, advice))...).WantExit(0, "the step has ended: true")
}
