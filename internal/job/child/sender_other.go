//go:build !linux || !(amd64 || arm64)

package child

import "syscall"

// acceptOnlyFromTerminal keeps Go's handler, which ends the process whoever has sent the signal.
func acceptOnlyFromTerminal(syscall.Signal) {}
