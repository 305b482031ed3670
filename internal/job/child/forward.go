package child

import (
	"cmp"
	"os"
	"syscall"
	"time"
)

// forward passes a signal on to the command, or to its process group as a terminal does.
//
// The command has its own group. With SignalCommandOnly, even a signal to the holder's whole
// group, as from "timeout 1h locksidecar exec", therefore misses a script's current step.
func (s *supervisor) forward(sig syscall.Signal) {
	s.noteSignal(sig)
	if s.exited {
		return
	}

	switch {
	case sig == syscall.SIGCONT:
		s.resume()
	case s.reachesGroup(sig):
		if err := syscall.Kill(-s.pid, sig); err == nil && sig == syscall.SIGTERM {
			s.groupTerm = termForwarded
		}
	default:
		s.sentAlone = sig
		_ = syscall.Kill(s.pid, sig)
	}
}

func (s *supervisor) noteSignal(sig syscall.Signal) {
	if asksToStop(sig) && !s.exited {
		s.stopSignal = cmp.Or(s.stopSignal, sig)
	}
	if s.endsRun(sig) {
		s.ending = true
	}
}

// flushSignals notes the signals that were sent to this process before now. systemd signals all
// processes at once, so the command can exit while a signal is still in the kernel or in Go's runtime.
// Both deliver lower numbers first, so SIGWINCH marks the end.
func (s *supervisor) flushSignals() {
	_ = syscall.Kill(os.Getpid(), syscall.SIGWINCH)
	timeout := time.After(pollInterval) // a full channel drops the marker
	for {
		select {
		case sig := <-s.signals:
			s.noteSignal(sig.(syscall.Signal))
			if sig == syscall.SIGWINCH && len(s.signals) == 0 {
				return
			}
		case <-timeout:
			return
		}
	}
}

func (s *supervisor) reachesGroup(sig syscall.Signal) bool {
	switch sig {
	case syscall.SIGUSR1, syscall.SIGUSR2: // they kill processes that do not expect them
		return false
	case syscall.SIGTSTP: // a job is suspended as a whole
		return true
	case syscall.SIGINT, syscall.SIGQUIT, syscall.SIGWINCH:
		// Unless the command has the foreground, the terminal's signals arrive through the holder.
		current, err := s.terminal.foreground()
		if s.TerminalSignalsGroup && err == nil && current != s.pid {
			return true
		}
	}
	return !s.SignalCommandOnly
}

// endsRun reports whether sig asks for the end of the whole run. A running command may
// use SIGHUP to reload its settings, and SIGQUIT to print its stacks.
func (s *supervisor) endsRun(sig syscall.Signal) bool {
	switch sig {
	case syscall.SIGTERM, syscall.SIGINT:
		return true
	case syscall.SIGHUP, syscall.SIGQUIT:
		return s.exited
	}
	return false
}
