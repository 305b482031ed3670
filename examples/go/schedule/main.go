// Command schedule runs a scheduled task beside a server. After SIGTERM, it lets the current run
// finish. An invalid expression ends the program.
package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/locksidecar/locksidecar/client"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	locks, err := client.New(client.Config{})
	if err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return serve(ctx) })
	group.Go(func() error { return locks.Schedule(ctx, "nightly-report", "CRON_TZ=Europe/Berlin 0 3 * * *", report) })
	return group.Wait()
}

// serve stands for your server.
func serve(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func report(ctx context.Context, _ *client.Lock, tick time.Time) error {
	fmt.Println("reporting for", tick) // replace with your work
	return ctx.Err()
}
