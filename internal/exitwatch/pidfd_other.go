//go:build !linux

package exitwatch

func openPidfd(int) (int, error) { return 0, errNeedsLinux }
