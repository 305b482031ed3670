import io.github.locksidecar.LockClient;
import io.github.locksidecar.Locks;
import io.github.locksidecar.Schedule;
import java.util.ArrayList;
import java.util.List;
import org.springframework.context.SmartLifecycle;
import org.springframework.stereotype.Component;

/**
 * Scheduled tasks beside Spring 5.1 or later. Reports stands for your own service. Run the JVM
 * with -XX:+ExitOnOutOfMemoryError.
 *
 * <p>A SmartLifecycle starts after Spring has registered its event listeners. From a Bean or
 * PostConstruct method, a tick could run earlier, and succeed although its events are lost.
 *
 * <p>An invalid expression prevents the application from starting. If the sidecar is unavailable
 * at that time, the error is logged later, and ends only that job.
 */
@Component
class Jobs implements SmartLifecycle, AutoCloseable {
  private final Locks locks = new LockClient();
  private final List<Schedule> schedules = new ArrayList<>();
  private final Reports reports;

  Jobs(Reports reports) {
    this.reports = reports;
  }

  public synchronized void start() { // one statement for each job
    schedules.add(locks.schedule("nightly-report", "CRON_TZ=Europe/Berlin 0 3 * * *",
        (lock, tick) -> reports.send(tick)));
  }

  public synchronized void stop() {
    schedules.forEach(Schedule::stop);
    schedules.forEach(Schedule::close); // waits for a run in progress
    schedules.clear();
  }

  public synchronized boolean isRunning() {
    return !schedules.isEmpty();
  }

  public void close() { // Spring may not call stop() if the application fails to start
    stop();
  }
}
