package redis

import (
	"strconv"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
)

const orAcceptEviction = ", or accept two holders after an eviction with LOCKSIDECAR_ACCEPTED_CHECKS=eviction"

const flushAdvice = "; if an application flushes its database, give the locks another one with LOCKSIDECAR_REDIS_DB; " +
	"in tests, turn the guard off with LOCKSIDECAR_REDIS_RESTART_GUARD=0s"

// causeLost is the one cause that pauses a single lock.
const causeLost = "lost"

// guardCauses explains the causes of a pause that lua/guard/verdict.lua names. An unknown one has no text.
var guardCauses = map[string]store.RestartGuardError{
	"start":    {Cause: "Redis has restarted, or is new to these locks"},
	"failover": {Cause: "Redis has failed over, or has restarted with the data of a replicated server"},
	"flush":    {Cause: "the guard's keys are missing, and Redis has run FLUSHALL or FLUSHDB" + flushAdvice},
	"deletion": {Cause: "the guard's keys in Redis were evicted or deleted, or the address has returned to a former server"},
	"eviction": {Cause: "Redis has evicted keys, which can include held locks"},
	causeLost:  {Cause: "Redis has evicted or deleted this lock while it was held; other locks are not affected"},

	"flush_or_eviction": {Cause: "the guard's keys are missing, and Redis has evicted keys, and has run FLUSHALL or FLUSHDB" + flushAdvice},
	"evicting_on_cluster": {
		Cause: "Redis has evicted keys, which can include held locks; on Cluster, each eviction pauses all new locks of that master; " +
			"give the locks a server that evicts nothing" + orAcceptEviction,
		MayRestart: true,
	},
	"evicting_beside_old": {
		Cause: "Redis has evicted keys, which can include held locks; while a sidecar or command of version 0.10 uses this key prefix, " +
			"each eviction pauses all new locks; upgrade it" + orAcceptEviction,
		MayRestart: true,
	},
}

// pauseError returns the error for the reply 'paused', and records the end that it announces.
func pauseError(from *server, left time.Duration, cause string) error {
	pause := guardCauses[cause]
	pause.Ends = time.Now().Add(left)
	if from != nil && cause != causeLost {
		from.reportIfEarlier(pause.Ends, from.pauseEnds.Swap(&pause.Ends))
	}
	return notExecuted(store.ReasonRecovering, pause)
}

// reportIfEarlier tells the waiters, which sleep until the announced end of a pause, that it ends
// earlier, as after an operator has shortened the period.
func (s *server) reportIfEarlier(ends time.Time, announced *time.Time) {
	const tolerance = time.Second // for the delays of two replies
	if announced != nil && announced.Sub(ends) > tolerance {
		s.revalidate("the restart guard's pause was shortened")
	}
}

// guardFields returns the list that ends the reply of the ping or inspect script.
func (r reply) guardFields() []any {
	if len(r.fields) == 0 {
		return nil
	}
	fields, _ := r.fields[len(r.fields)-1].([]any)
	return fields
}

// marker parses the restart guard's marker in such a reply.
func (r reply) marker() (m marker, ok bool) {
	var text, version string
	if !scanArray(r.guardFields(), &text, &version) {
		return marker{}, false
	}

	m, ok = parseMarker(text)
	m.version, _ = strconv.ParseInt(version, 10, 64)
	return m, ok
}

// guardRefusal returns the error that an acquisition would get from the restart guard, according to
// the reply of the inspect script.
func (r reply) guardRefusal() error {
	var status string
	fields := r.guardFields()
	if !scanArray(fields, new(string), new(string), &status) {
		return nil
	}
	return reply{status: status, fields: fields[3:], from: r.from}.statusError()
}
