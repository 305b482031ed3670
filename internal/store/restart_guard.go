package store

import (
	"errors"
	"strings"
	"time"
)

// A store that may have lost locks, as in a restart or failover, grants no new lock for a period:
// the restart guard. No validity is longer than that period, so every forgotten lock has ended
// by then. See [Traits.MaxValidity].

// Bounds of [DefaultRestartGuard]. The lower one lets workloads with short TTLs share a store with
// those that use the default. The upper one keeps a long TTL from stopping all locks for as long.
const (
	MinDefaultRestartGuard = 30 * time.Second
	MaxDefaultRestartGuard = 2 * time.Minute
)

// DefaultRestartGuard returns the period for a sidecar with the given default TTL.
func DefaultRestartGuard(defaultTTL time.Duration) time.Duration {
	return min(max(defaultTTL, MinDefaultRestartGuard), MaxDefaultRestartGuard)
}

// DescribeMaxValidity explains why a lock with a longer TTL has ended in an outage.
func DescribeMaxValidity(period time.Duration) string {
	return "the restart guard limits each validity to " + formatDuration(period) + ", whatever the TTL; to outlast a longer outage, " +
		"raise the sidecar's LOCKSIDECAR_DEFAULT_TTL, up to 2m, or on Redis its LOCKSIDECAR_REDIS_RESTART_GUARD"
}

// RestartGuardPause explains a [RestartGuardError] to clients.
const RestartGuardPause = "the restart guard pauses new locks after the store has started, failed over or lost data; the pause ends by itself"

// RestartGuardError is the cause of an [Error] with ReasonRecovering. Its texts are shown to clients.
type RestartGuardError struct {
	Ends  time.Time // on the local clock
	Cause string    // what the store knows about the loss, and what to do; may be empty

	// MayRestart means that the cause is likely to recur, so that the pause may never end.
	MayRestart bool
}

// PauseOf returns the pause for which the store has refused a lock, if that is the reason of err.
func PauseOf(err error) (pause RestartGuardError, ok bool) {
	if !IsRecovering(err) {
		return RestartGuardError{}, false
	}
	return errors.AsType[RestartGuardError](err)
}

// Left returns the remaining time, or 0.
func (e RestartGuardError) Left() time.Duration { return max(0, time.Until(e.Ends)) }

// SecondsLeft rounds the remaining time up to whole seconds, and to at least one.
func (e RestartGuardError) SecondsLeft() time.Duration {
	return max(time.Second, (e.Left() + time.Second - 1).Truncate(time.Second))
}

// Error describes the pause with the time that remains now.
func (e RestartGuardError) Error() string {
	left := formatDuration(e.SecondsLeft())
	if e.MayRestart {
		return e.Cause + "; the pause ends in " + left + " at the earliest"
	}
	return RestartGuardPause + " in " + left + e.causeSuffix()
}

// Summary describes the pause without the time, so that the text stays the same while it lasts.
func (e RestartGuardError) Summary() string {
	if e.MayRestart {
		return e.Cause
	}
	return RestartGuardPause + e.causeSuffix()
}

func (e RestartGuardError) causeSuffix() string {
	if e.Cause == "" {
		return ""
	}
	return "; " + e.Cause
}

// formatDuration omits units that are zero, as in the settings.
func formatDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
