package child

import (
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// CatchSignals starts catching the terminating signals, so that they can be
// forwarded to a command. Signals that were ignored at startup, such as SIGHUP
// under nohup, stay ignored.
func CatchSignals() chan os.Signal {
	terminating := []os.Signal{
		syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2,
	}
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, slices.DeleteFunc(terminating, signal.Ignored)...)

	// Writing a message to a closed pipe must not kill this process and the command.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	return signals
}

// catchTerminalSignals adds the signals that are caught only while a command runs.
// SIGWINCH therefore does not end a wait, although it is the stop signal of the httpd image.
func catchTerminalSignals(signals chan os.Signal) {
	signal.Notify(signals, syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT)
}

// asksToStop reports whether sig is one with which users and container runtimes stop a program.
// SIGQUIT is the stop signal of the php-fpm and nginx images.
func asksToStop(sig syscall.Signal) bool {
	return sig == syscall.SIGTERM || sig == syscall.SIGINT || sig == syscall.SIGQUIT
}

// signalExitCode returns the exit code that a shell reports for a process killed by sig.
func signalExitCode(sig syscall.Signal) int { return 128 + int(sig) }
