// Package journal defines the events that test applications record, and checks
// them for violations of mutual exclusion.
package journal

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Event kinds. A hold lasts from Enter to the application's last event with the
// same fencing token. If the application is killed, that event is a Beat.
const (
	Enter = "enter" // the lock was granted
	Beat  = "beat"  // heartbeat: the application is working under the lock
	Exit  = "exit"  // the application stopped using the lock
	Lost  = "lost"  // the application detected the loss of the lock and stopped

	Renewed = "renewed" // the application received a renewal event

	Start = "start" // the process started
	Term  = "term"  // the process received SIGTERM
	End   = "end"   // the process is about to exit
)

// Event is one line of a journal. All kind nodes run on one host, so timestamps
// from different applications are comparable.
type Event struct {
	At     time.Time
	Kind   string
	Key    string // "-" for process events
	Fence  uint64 // 0 for process events
	Worker string // one process, or one run of a script
}

// String formats the event as a journal line, without the newline.
func (e Event) String() string {
	return fmt.Sprintf("%d %s %s %d %s", e.At.UnixNano(), e.Kind, e.Key, e.Fence, e.Worker)
}

// Read parses a journal. It ignores an unterminated last line, which is still
// being written.
func Read(r io.Reader) ([]Event, error) {
	var events []Event
	for in := bufio.NewReader(r); ; {
		line, err := in.ReadString('\n')
		if err == io.EOF {
			return events, nil
		}
		if err != nil {
			return nil, err
		}

		e, err := parse(line)
		if err != nil {
			return nil, err
		}

		events = append(events, e)
	}
}

func parse(line string) (Event, error) {
	fields := strings.Fields(line)
	if len(fields) != 5 {
		return Event{}, fmt.Errorf("journal: %q does not have five fields", line)
	}

	at, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		return Event{}, fmt.Errorf("journal: time of %q: %w", line, err)
	}

	fence, err := strconv.ParseUint(fields[3], 10, 64)
	if err != nil {
		return Event{}, fmt.Errorf("journal: fencing token of %q: %w", line, err)
	}
	return Event{At: time.Unix(0, at), Kind: fields[1], Key: fields[2], Fence: fence, Worker: fields[4]}, nil
}

// ReadDir reads all journals in a directory and sorts the events by time.
func ReadDir(dir string) ([]Event, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return nil, err
	}

	var all []Event
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		events, err := Read(f)
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, events...)
	}

	slices.SortStableFunc(all, func(a, b Event) int { return a.At.Compare(b.At) })
	return all, nil
}

// Hold is an interval in which a worker acted as the lock's holder.
type Hold struct {
	Key    string
	Fence  uint64
	Worker string
	From   time.Time
	To     time.Time // time of the last event with this fencing token
	Ended  bool      // the last event is Exit or Lost
}

func (h Hold) String() string {
	return fmt.Sprintf("%s held %s from %s to %s with token %d", h.Worker, h.Key, formatTime(h.From), formatTime(h.To), h.Fence)
}

func formatTime(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// Holds returns the holds in the order in which they started.
func Holds(events []Event) []Hold {
	type grant struct {
		key, worker string
		fence       uint64
	}

	var holds []Hold
	index := map[grant]int{}
	for _, e := range events {
		g := grant{e.Key, e.Worker, e.Fence}
		i, open := index[g]
		switch {
		case e.Kind == Enter:
			index[g] = len(holds)
			holds = append(holds, Hold{Key: e.Key, Fence: e.Fence, Worker: e.Worker, From: e.At, To: e.At})
		case open && (e.Kind == Beat || e.Kind == Exit || e.Kind == Lost):
			holds[i].To = e.At
			holds[i].Ended = e.Kind != Beat
		}
	}
	return holds
}

// Check describes each pair of holds of one key that overlap, or whose fencing
// tokens do not rise.
func Check(events []Event) []string {
	var violations []string
	byKey := map[string][]Hold{}
	for _, h := range Holds(events) {
		for _, earlier := range byKey[h.Key] {
			if h.From.Before(earlier.To) {
				violations = append(violations, fmt.Sprintf("overlap of %s: %s, and %s", earlier.To.Sub(h.From).Round(time.Microsecond), earlier, h))
			}
			if h.Fence <= earlier.Fence {
				violations = append(violations, fmt.Sprintf("the fencing token did not rise: %s, then %s", earlier, h))
			}
		}
		byKey[h.Key] = append(byKey[h.Key], h)
	}
	return violations
}

// Overlap returns the longest time for which two workers held the same lock.
func Overlap(events []Event) time.Duration {
	var longest time.Duration
	byKey := map[string][]Hold{}
	for _, h := range Holds(events) {
		for _, earlier := range byKey[h.Key] {
			to := earlier.To
			if h.To.Before(to) {
				to = h.To
			}
			longest = max(longest, to.Sub(h.From))
		}
		byKey[h.Key] = append(byKey[h.Key], h)
	}
	return longest
}

// Gaps returns the times for which a lock had no holder between two holds. The events must
// be those of one exclusive lock.
func Gaps(events []Event) (gaps []time.Duration) {
	holds := Holds(events)
	for i := 1; i < len(holds); i++ {
		gaps = append(gaps, holds[i].From.Sub(holds[i-1].To))
	}
	return gaps
}

// MaxHolders returns the largest number of simultaneous holds of one key.
func MaxHolders(events []Event) int {
	holds := Holds(events)
	peak := 0
	for i, h := range holds {
		count := 1
		for _, earlier := range holds[:i] {
			if earlier.Key == h.Key && h.From.Before(earlier.To) {
				count++
			}
		}
		peak = max(peak, count)
	}
	return peak
}

// Fenced replays the work as writes to a resource that rejects fencing tokens
// below the highest it has seen. It counts the accepted and the rejected writes.
func Fenced(events []Event) (accepted, rejected int) {
	highest := map[string]uint64{}
	for _, e := range events {
		if e.Kind != Enter && e.Kind != Beat {
			continue
		}
		if e.Fence < highest[e.Key] {
			rejected++
			continue
		}
		highest[e.Key] = e.Fence
		accepted++
	}
	return accepted, rejected
}
