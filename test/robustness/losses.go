package robustness

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"os"
	"regexp"
	"strconv"
	"strings"

	"github.com/locksidecar/locksidecar/test/robustness/history"
)

var lostSeries = regexp.MustCompile(`(?m)^locksidecar_locks_lost_total\{cause="(\w+)"\} ([1-9]\d*)$`)

// recordLossReports reads the logs and the metrics of the sidecars, which must still be running.
func (b *testbed) recordLossReports() {
	for i, s := range b.sidecars {
		// The log is written asynchronously, and an abandoned lock can expire meanwhile.
		var report history.LossReport
		poll(func() bool {
			report = s.readLossReport(i)
			return maps.Equal(report.LastLogged, report.LastCounted)
		})
		b.t.Logf("%s logged %d losses; its last process counted %v", s.name, len(report.Logged), report.LastCounted)
		b.record(func(h *history.History) { h.LossReports = append(h.LossReports, report) })
	}
}

func (s *sidecar) readLossReport(index int) history.LossReport {
	report := history.LossReport{Sidecar: index}
	var adminAddr string
	for _, path := range s.logs {
		log, err := os.ReadFile(path)
		if err != nil {
			s.bed.t.Error(err)
		}

		report.LastLogged = make(map[string]int)
		for line := range bytes.Lines(log) {
			var message struct {
				Msg, Key, Cause, Admin string
				Fence                  int64
			}
			_ = json.Unmarshal(line, &message) // the last line can be incomplete

			switch {
			case message.Msg == "listening":
				adminAddr = message.Admin
			case strings.HasPrefix(message.Msg, "lock lost"):
				report.Logged = append(report.Logged, history.LoggedLoss{Key: message.Key, Token: message.Fence, Cause: message.Cause})
				report.LastLogged[message.Cause]++
			}
		}
	}

	report.LastCounted = s.countedLosses(adminAddr)
	return report
}

func (s *sidecar) countedLosses(adminAddr string) map[string]int {
	response, err := s.bed.http.Get("http://" + adminAddr + "/metrics")
	if err != nil {
		return map[string]int{err.Error(): 1} // equals no log
	}
	defer response.Body.Close()
	page, _ := io.ReadAll(response.Body)

	counted := make(map[string]int)
	for _, series := range lostSeries.FindAllStringSubmatch(string(page), -1) {
		counted[series[1]], _ = strconv.Atoi(series[2])
	}
	return counted
}
