package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// The step causes the events that the arguments name. Like a JDBC call, it is slow and ignores interrupts.
const javaLeader = `import io.github.locksidecar.*;
import java.util.concurrent.*;
public class Leader {
	static Thread caller = Thread.currentThread();
	static BlockingQueue<String> steps = new LinkedBlockingQueue<>();
	static java.util.Set<Long> tokens = ConcurrentHashMap.newKeySet();
	static void startDueJobs(long token) {
		System.out.print(tokens.add(token) ? "begins " : "continues ");
		for (String event : steps.remove().split(",")) {
			if (event.equals("failure")) throw new IllegalStateException();
			if (event.equals("loss")) revoke(); else caller.interrupt();
			new CompletableFuture<>().completeOnTimeout(0, 400, TimeUnit.MILLISECONDS).join();
		}
		System.out.print("ends ");
	}
	static void revoke() {
		try {
			new ProcessBuilder("locksidecar", "unlock", "--force", "dispatcher").start().onExit().join();
		} catch (java.io.IOException e) { throw new AssertionError(e); }
	}
	public static void main(String[] args) {
		steps.addAll(java.util.List.of(args));
		var locks = new LockClient();
		try { %s } catch (Exception e) { System.out.print(e.getClass().getSimpleName()); }
	}
}`

func TestJavaReadmeLeaderWaitsForItsStep(t *testing.T) {
	t.Parallel()
	block := readmeBlocks(t, "clients/java/README.md", stoppingSection, 2)[1]
	java := prepareJava(t, writeFile(t, "Leader.java", fmt.Sprintf(javaLeader, block)))

	for steps, want := range map[string]string{
		"failure":           "begins ExecutionException",
		"loss shutdown":     "begins ends begins ends InterruptedException",
		"loss,shutdown":     "begins ends InterruptedException",
		"shutdown,loss":     "begins ends InterruptedException",
		"shutdown,shutdown": "begins ends InterruptedException",
	} {
		t.Run(steps, func(t *testing.T) {
			cmd := sidecartest.Command(t, java[0], []string{"URL=" + startSidecar(t).URL}, slices.Concat(java[1:], strings.Fields(steps))...)
			verify.Equal(t, "output", sidecartest.Launch(t, cmd).WantExit(0).Stdout.String(), want)
		})
	}
}

func TestJavaReadmeWaitsForChildProcess(t *testing.T) {
	const program = `public class Parent {
	public static void main(String[] args) throws Exception {
		var child = new ProcessBuilder("sh", "-c", "trap 'sleep 0.3; echo stopping; exit 3' TERM; touch ready; while :; do sleep 0.05; done").inheritIO().start();
		while (!new java.io.File("ready").exists()) Thread.sleep(10);
		Thread.currentThread().interrupt();
		%s;
		System.exit(child.exitValue());
	}
}`
	t.Parallel()
	readme, err := os.ReadFile(filepath.Join(sidecartest.Root, "clients/java/README.md"))
	verify.NoError(t, err)
	advice := regexp.MustCompile("child\\.destroy[^`]*").Find(readme)

	java := prepareJava(t, writeFile(t, "Parent.java", fmt.Sprintf(program, advice)))
	sidecartest.Launch(t, sidecartest.Command(t, java[0], nil, java[1:]...)).WantExit(3, "stopping")
}
