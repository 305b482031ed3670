package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// exampleWith returns an example with a statement in place of its work.
func exampleWith(t *testing.T, file, work string) string {
	t.Helper()
	placeholder := findAll(t, "examples/"+file, `\S.* (#|//) replace with your work`)
	verify.Equal(t, "placeholders in "+file, len(placeholder), 1)
	return strings.Replace(readFile(t, "examples/"+file), placeholder[0][0], work, 1)
}

// addInvalidJob repeats the statement that matches a pattern, with another key and an invalid expression.
func addInvalidJob(t *testing.T, code, pattern string) string {
	t.Helper()
	valid := regexp.MustCompile(pattern).FindString(code)
	if valid == "" {
		t.Fatalf("no match for %q in:\n%s", pattern, code)
	}
	invalid := nightly.ReplaceAllString(strings.Replace(valid, "nightly-report", "invalid", 1), "@evrey 1s")
	return strings.Replace(code, valid, valid+invalid, 1)
}

func TestScheduleInFastAPI(t *testing.T) {
	t.Parallel()
	// Debian's FastAPI is older than 0.93, which added the parameter lifespan.
	const application = `
import urllib.request
app.router.lifespan_context = lifespan
`
	const file = "servers/fastapi_schedule.py"
	term, reports := newTerminal(t, sidecartest.Start(t)), startReports(t)
	work := fmt.Sprintf("await asyncio.to_thread(urllib.request.urlopen, %q + tick.isoformat())", reports.url)
	server := addInvalidJob(t, exampleWith(t, file, work), `.*schedule_async.*\n`)
	term.save(filepath.Base(file), everySecond(server)+application)
	command := "PYTHONPATH=clients/python/src exec /usr/bin/python3 -m " + findAll(t, "examples/"+file, `uvicorn .*`)[0][0] + " --port 0"
	reports.replaceDuringRun(t, term.sidecar, 0, func() *sidecartest.Process {
		replica := term.start(command)
		replica.Await("schedule 'invalid' cannot run")
		return replica
	})
}

func TestScheduleInExpress(t *testing.T) {
	t.Parallel()
	sidecar, reports := sidecartest.Start(t), startReports(t)
	server := exampleWith(t, "servers/express.mjs", fmt.Sprintf("await (await fetch(%q + tick.toISOString())).text();", reports.url))
	command := nodeCommand(t, strings.Replace(everySecond(server), "listen(3000)", "listen(0, '127.0.0.1')", 1))

	// An import ignores NODE_PATH, but Express finds its own dependencies there.
	if err := os.Symlink("/usr/share/nodejs/express", filepath.Join(filepath.Dir(command[1]), "node_modules/express")); err != nil {
		t.Fatal(err)
	}
	command = append([]string{"env", "NODE_PATH=/usr/share/nodejs"}, command...)
	reports.replaceDuringRun(t, sidecar, 0, func() *sidecartest.Process { return start(t, sidecar, command...) })
}

// springApplication sends its report from an event listener, which Spring registers after it has created all beans.
const springApplication = `import io.github.locksidecar.*;
import java.time.Instant;
import java.util.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.*;
import org.springframework.context.annotation.*;
import org.springframework.context.event.EventListener;
import org.springframework.stereotype.Component;
public class Server {
	public static void main(String[] args) {
		var context = new AnnotationConfigApplicationContext();
		context.register(Jobs.class, Reports.class, Others.class);
		context.registerShutdownHook();
		context.refresh();
	}
}
class Reports implements AutoCloseable {
	@Autowired ApplicationEventPublisher events;
	volatile boolean closed;
	void send(Instant tick) { events.publishEvent(tick); }
	@EventListener public void receive(Instant tick) throws Exception {
		java.net.URI.create(%q + tick).toURL().openStream().close();
		if (closed) throw new IllegalStateException("closed during a run");
	}
	public void close() { closed = true; }
}
@Component
class Others {
	// Whether an early run loses its event is a race, so look for the schedule's thread too.
	@Bean Object lastBean() {
		long threads = Thread.getAllStackTraces().keySet().stream().filter(thread -> !thread.isDaemon()).count();
		if (threads > 1) throw new IllegalStateException("the schedule has started before the last bean was created");
		return new Object();
	}
}`

func TestScheduleInSpring(t *testing.T) {
	t.Parallel()
	jobs := addLifecycleDefaults(readFile(t, "examples/servers/Jobs.java"))

	t.Run("start and shutdown", func(t *testing.T) {
		t.Parallel()
		sidecar, reports := sidecartest.Start(t), startReports(t)
		command := springCommand(t, fmt.Sprintf(springApplication, reports.url), everySecond(jobs))
		reports.replaceDuringRun(t, sidecar, 128+int(syscall.SIGTERM), func() *sidecartest.Process { return start(t, sidecar, command...) })
	})

	// The thread of the valid job must not keep the JVM alive.
	t.Run("invalid job", func(t *testing.T) {
		t.Parallel()
		command := springCommand(t, fmt.Sprintf(springApplication, ""), addInvalidJob(t, jobs, `schedules\.add[^;]*;`))
		start(t, sidecartest.Start(t), command...).WantExit(1, "@evrey")
	})
}

func TestScheduleInGo(t *testing.T) {
	t.Parallel()
	const work = `request, _ := http.NewRequestWithContext(ctx, "GET", %q+tick.Format(time.RFC3339), nil)
	if _, err := http.DefaultClient.Do(request); err != nil { return err }`
	sidecar, reports := sidecartest.Start(t), startReports(t)
	program := exampleWith(t, "go/schedule/main.go", fmt.Sprintf(work, reports.url))
	command := goCommand(t, strings.Replace(everySecond(program), `"fmt"`, `"net/http"`, 1))
	reports.replaceDuringRun(t, sidecar, 0, func() *sidecartest.Process { return start(t, sidecar, command...) })
}
