package clients

import (
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/client"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// Each way to stop work goes through a loss, and then through a shutdown.
func TestGoWaysToStop(t *testing.T) {
	t.Parallel()
	for name, way := range map[string]func(context.Context) error{
		"nil":           func(ctx context.Context) error { <-ctx.Done(); return nil },
		"error":         func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"cause":         func(ctx context.Context) error { <-ctx.Done(); return context.Cause(ctx) },
		"child_process": func(ctx context.Context) error { return exec.CommandContext(ctx, "sleep", "60").Run() },
	} {
		for _, call := range []string{"lead", "schedule"} {
			t.Run(call+"/"+name, func(t *testing.T) {
				t.Parallel()
				s := startSidecar(t)
				locks, err := client.New(client.Config{URL: s.URL})
				verify.NoError(t, err)
				ctx, shutDown := context.WithTimeout(t.Context(), time.Minute)
				defer shutDown()

				terms := 0
				var result error
				work := func(ctx context.Context, _ *client.Lock) error {
					terms++
					if terms == 1 {
						s.revoke("k")
						return way(ctx)
					}
					shutDown()
					if call == "lead" { // a schedule lets its run finish
						result = way(ctx)
					}
					return result
				}

				if call == "lead" {
					err = locks.Lead(ctx, "k", work)
				} else {
					err = locks.Schedule(ctx, "k", "@every 1s", func(ctx context.Context, lock *client.Lock, _ time.Time) error { return work(ctx, lock) })
				}
				verify.Equal(t, "calls of the work", terms, 2)
				verify.Equal(t, "the error", err, result)
				s.wantFree("k")
			})
		}
	}
}
