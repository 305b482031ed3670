package history

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

// LossReport is what one sidecar has logged and counted as lost. A sidecar of an earlier
// release has none, and is not checked.
type LossReport struct {
	Sidecar int
	Logged  []LoggedLoss // by all of its processes

	// The last process's losses by cause, in its log and in its metrics.
	LastLogged, LastCounted map[string]int
}

// LoggedLoss is one "lock lost" message.
type LoggedLoss struct {
	Key   string
	Token int64
	Cause string
}

const (
	exitLost = 76

	// afterLastEvent is how long a lock can outlast its client's last event, unless its validity is longer.
	afterLastEvent = 15 * time.Second
)

// checkLossReports verifies that each loss is logged and counted once, with its true cause.
func checkLossReports(h History) (found []Violation) {
	for _, report := range h.LossReports {
		if !maps.Equal(report.LastLogged, report.LastCounted) {
			found = append(found, violation(nil, "sidecar %d logged the losses %v, but counted %v", report.Sidecar, report.LastLogged, report.LastCounted))
		}

		for _, c := range h.grants() {
			if c.Sidecar != report.Sidecar || c.Direct {
				continue
			}
			logged := report.lossesOf(c)
			if problem := h.judgeLossReport(c, logged); problem != "" {
				found = append(found, violation([]Claim{c}, "claim %d %s; logged: %+v", c.ID, problem, logged))
			}
		}
	}
	return found
}

func (r LossReport) lossesOf(c Claim) (losses []LoggedLoss) {
	for _, loss := range r.Logged {
		if loss.Key == c.Key && loss.Token == c.Token {
			losses = append(losses, loss)
		}
	}
	return losses
}

// judgeLossReport returns what is wrong with the logged losses of a claim, or "".
func (h History) judgeLossReport(c Claim, logged []LoggedLoss) string {
	existed := c.lifetime().widen(0, afterLastEvent)
	existed.End = max(existed.End, validUntil(c.Events))
	faults := h.faultsDuring(c, existed)

	// A killed process may not have written its log, or its journal after the log.
	killed := slices.ContainsFunc(faults, func(f Fault) bool { return strings.HasPrefix(f.Name, "sigkill") })

	// A stall can stop exec without the sidecar's knowledge, and keep its release from arriving.
	stalled := c.Exec && slices.ContainsFunc(faults, func(f Fault) bool { return f.Stall })

	seenCause, seen := c.seenLoss()
	switch {
	case len(logged) > 1 && !killed:
		return "was logged as lost more than once"
	case len(logged) == 0 && seen && !killed && !stalled:
		return "was lost, but not logged"
	case len(logged) != 1:
		return ""
	case seenCause != "" && !killed && seenCause != strings.Replace(logged[0].Cause, "broken", "taken", 1):
		return "was reported to its client with the cause " + seenCause
	case !c.canBeLostBy(logged[0], faults):
		return "met nothing that explains its cause"
	}
	return ""
}

// seenLoss reports whether the client learned that it had lost the lock. The cause of exec's
// loss is unknown.
func (c Claim) seenLoss() (cause string, seen bool) {
	for _, e := range c.Events {
		if e.Code == "lost" || e.Op == Command && e.Status == exitLost {
			return e.Cause, true
		}
	}
	return "", false
}

// endedWell reports whether the client learned that it had held the lock until its release.
func (c Claim) endedWell() bool {
	return slices.ContainsFunc(c.Events, func(e Event) bool {
		return e.Op == Release && e.Status == http.StatusNoContent || e.Op == Command && e.Status == 0
	})
}

func (c Claim) canBeLostBy(loss LoggedLoss, fs faults) bool {
	// A break alone must never look like a failure, which would raise an alert.
	failed := slices.ContainsFunc(fs, func(f Fault) bool {
		return f.Effect != Breaks && (f.Impact > Harmless || f.Effect != NoEffect)
	})

	switch loss.Cause {
	case "broken":
		return fs.have(Breaks)
	case "shutdown":
		return fs.have(Restarts, DropsUnbound, DropsAll)
	case "max_hold":
		return c.MaxHold > 0
	case "gone", "taken":
		return failed
	case "expired": // also of a lock that its client did not renew or refer to
		return failed || !c.endedWell()
	}
	return false // no client releases by force
}
