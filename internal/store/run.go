package store

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// This file, run_note.go and success.go encode the records of jobs. Each record is a minimum hold
// with a certain key and note, so a store needs no further operation. contributing/design.md lists them.

// runSeparator joins a key and an ID. An ID never contains it after idEscaper, so different
// pairs have different keys.
const runSeparator = "@"

var (
	idEscaper   = strings.NewReplacer("%", "%25", runSeparator, "%40")
	idUnescaper = strings.NewReplacer("%25", "%", "%40", runSeparator)
)

var errIDEmpty = errors.New("the ID is empty")

// RunKey returns the key of one run of a job, or of one message: KEY@ID. A minimum hold of
// that key is the record that the run is done.
func RunKey(key Key, id string) (Key, error) {
	if strings.TrimSpace(id) == "" {
		return "", errIDEmpty
	}

	run, err := ParseKey(key.RunPrefix() + idEscaper.Replace(id))
	if err != nil {
		return "", fmt.Errorf("KEY@ID is not a valid key: %w", err)
	}
	return run, nil
}

// RunPrefix returns the start of the keys of k's runs.
func (k Key) RunPrefix() string { return string(k) + runSeparator }

// SplitRun is the inverse of [RunKey]. It reports false if k is not the key of a run.
func (k Key) SplitRun() (key Key, id string, ok bool) {
	name, escapedID, _ := strings.CutLast(string(k), runSeparator)
	if name == "" || escapedID == "" {
		return "", "", false
	}
	return Key(name), idUnescaper.Replace(escapedID), true
}

// TickID returns the run ID of a schedule's tick.
func TickID(tick time.Time) string { return tick.UTC().Format(time.RFC3339) }

// AttemptID returns the run ID under which the key KEY@TICK has the record of its nth attempt.
func AttemptID(n int) string { return "attempt-" + strconv.Itoa(n) }

// AttemptKey returns the key of the record of a tick's nth attempt. It is not a run of the job
// itself, because the status command would show that as the job's latest run.
func AttemptKey(job Key, tick time.Time, n int) (Key, error) {
	run, err := RunKey(job, TickID(tick))
	if err != nil {
		return "", err
	}
	return RunKey(run, AttemptID(n))
}
