// Package interrupt lets a signal cancel one step of a command.
package interrupt

import (
	"context"
	"os"
	"syscall"
)

// Error reports that a signal interrupted a command.
type Error struct{ Signal syscall.Signal }

func (e Error) Error() string { return "received signal: " + e.Signal.String() }

// OnSignal returns a context that the next terminating signal cancels. The stop function
// returns an [Error] if that happened. Later signals stay in the channel.
func OnSignal(parent context.Context, signals <-chan os.Signal) (ctx context.Context, stop func() error) {
	ctx, cancel := context.WithCancelCause(parent)
	result := make(chan error, 1)

	go func() {
		err := await(ctx, signals)
		cancel(err)
		result <- err
	}()

	return ctx, func() error {
		cancel(nil)
		return <-result
	}
}

func await(ctx context.Context, signals <-chan os.Signal) error {
	for {
		select {
		case sig := <-signals:
			if sig != syscall.SIGCONT && sig != syscall.SIGWINCH && sig != syscall.SIGTSTP {
				return Error{sig.(syscall.Signal)}
			}
		case <-ctx.Done():
			return nil
		}
	}
}
