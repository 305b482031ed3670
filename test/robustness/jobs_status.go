package robustness

import (
	"bytes"
	"encoding/json"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/test/robustness/history"
)

// callStatus asks for a job's last success, as a monitor does.
func (b *testbed) callStatus(job *history.Job, host int, direct bool) {
	cmd := sidecartest.Command(b.t, b.sidecars[host].binary, b.sidecars[host].storeSettings,
		"status", b.connectionFlag(host, direct), "--succeeded-within=1h", "--output=json", job.Key)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	var call history.StatusCall
	call.Start = clock.BootTime()
	output, _ := cmd.Output() // the exit code is the result
	call.End = clock.BootTime()
	call.ExitCode = cmd.ProcessState.ExitCode()
	b.scanOutput("status", stderr.Bytes())

	var status api.JobStatus
	if json.Unmarshal(output, &status) == nil && status.LastSuccess != nil {
		call.ID = status.LastSuccess.ID
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	job.Statuses = append(job.Statuses, call)
}
