package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/cli"
	"github.com/locksidecar/locksidecar/internal/cli/transport"
	"github.com/locksidecar/locksidecar/internal/store"
)

// This file suggests commands. Each can be pasted into a shell, with its comment.

const breakComment = "  # if it is stuck; only exec stops its work in time"

// listGuardsSQL lists the sessions that guard any grant.
const listGuardsSQL = "SELECT pid FROM pg_locks WHERE relation::regclass::text LIKE '%lock_grants' AND mode = 'RowShareLock'"

// nextForGrant returns the next command for a lock that the sidecar holds.
func nextForGrant(cmd *cobra.Command, grant cli.Grant) string {
	key := string(grant.Key)
	token := fmt.Sprint("--fencing-token=", grant.FencingToken)

	// Only the worker itself knows that it is safe to release the lock.
	identified := cmd.Flags().Changed("owner") || cmd.Flags().Changed("fencing-token")
	if identified && grant.Bind != "connection" {
		return suggest(cmd, "unlock", key, token) + "  # when the work is done"
	}
	return suggest(cmd, "break", key, token) + breakComment
}

// nextForStoredState returns the next command for a lock that the sidecar does not hold.
func nextForStoredState(cmd *cobra.Command, key string, info api.LockInfo) string {
	switch {
	case info.Refusal != nil:
		return nextForRefusal(cmd, info.Refusal)
	case info.Transaction != nil && info.Transaction.PID > 0:
		return fmt.Sprintf("psql -c 'SELECT pg_terminate_backend(%d)'  # rolls the transaction back", info.Transaction.PID)
	case info.Transaction != nil:
		return `psql -c "` + listGuardsSQL + `"  # one of these sessions has the transaction`
	case info.Done:
		return suggest(cmd, "break", key) + "  # only if the job must run again"
	case info.State == store.LockMinHold:
		return suggest(cmd, "break", key) + "  # ends the minimum hold early"
	case info.State == store.LockBroken:
		return suggest(cmd, "watch", key) + "  # shows when the TTL has expired"
	case info.HolderCount > 1:
		return suggest(cmd, "watch", key) + "  # lists all holders"
	case info.State == store.LockHeld:
		return suggest(cmd, "break", key) + breakComment
	case info.State == store.LockFree:
		return suggest(cmd, "exec", "") + " " + keyForExec(key) + " -- COMMAND"
	}
	return suggest(cmd, "wait", "", "--store") + "  # reports the store's state"
}

// nextForFreeKey suggests no exec for a job, because a plain exec would ignore its done records.
// success is nil if none is known.
func nextForFreeKey(cmd *cobra.Command, key string, info api.LockInfo, success *api.Success) string {
	if cmd.Flags().Changed("id") {
		job, _, _ := store.Key(key).SplitRun()
		return suggest(cmd, "status", string(job)) + "  # shows the last success; done records expire"
	}
	if success != nil {
		return suggest(cmd, "status", key, "--id="+success.ID) + "  # shows whether that run can be repeated"
	}
	return nextForStoredState(cmd, key, info)
}

func nextForRefusal(cmd *cobra.Command, refusal *api.Refusal) string {
	switch refusal.Code {
	case transport.CodeTooManyLocks:
		return suggest(cmd, "ls", "") + "  # lists the locks that count toward the limit"
	case transport.CodeDraining, transport.CodeShuttingDown:
		return suggest(cmd, "wait", "") + "  # returns when the sidecar has restarted"
	case transport.CodeKeyConflict:
		return suggest(cmd, "status", "") + " OTHER-KEY  # locksidecar never changes this value"
	}
	return suggest(cmd, "wait", "", "--store", "--max=5m") + "  # returns when the store grants locks"
}

// keyForExec returns exec's first argument. "--" cannot precede it, because that starts the command.
func keyForExec(key string) string {
	if strings.HasPrefix(key, "-") {
		return "KEY"
	}
	return shellQuote(key)
}

// suggest returns a command line that reaches the same sidecar as cmd. key can be empty.
func suggest(cmd *cobra.Command, name, key string, flags ...string) string {
	flags = append(flags, changedFlags(cmd, envFileFlag, "url", "token-file")...)
	if direct := cmd.Flag("direct"); direct != nil && direct.Changed && slices.Contains([]string{"break", "exec", "ls", "status", "watch"}, name) {
		flags = append(flags, "--direct")
	}
	return "locksidecar " + commandLine(name, key, flags)
}

// changedFlags returns those of the named flags that the user has set.
func changedFlags(cmd *cobra.Command, names ...string) (flags []string) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch {
		case !slices.Contains(names, f.Name):
		case f.Value.Type() == "bool" && f.Value.String() == "true":
			flags = append(flags, "--"+f.Name)
		default:
			flags = append(flags, "--"+f.Name+"="+f.Value.String())
		}
	})
	return flags
}

func commandLine(name, key string, flags []string) string {
	words := slices.Concat([]string{name, key}, flags)
	switch {
	case key == "":
		words = slices.Delete(words, 1, 2)
	case strings.HasPrefix(key, "-"):
		words = slices.Concat([]string{name}, flags, []string{"--", key})
	}

	for i, word := range words {
		words[i] = shellQuote(word)
	}
	return strings.Join(words, " ")
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

func shellQuote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(api.Printable(word), "'", `'\''`) + "'"
}
