// Command replica runs one schedule with the Go client. ../../../README.md describes its protocol.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/client"
)

func main() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	results := make(chan error, 16)
	go readCommands(stop, results)

	work := func(ctx context.Context, lock *client.Lock, tick time.Time) error {
		fmt.Printf("entered tick=%s token=%d\n", tick.Format(time.RFC3339), lock.FencingToken)
		if os.Getenv("WORK") != "" {
			hang()
			return nil
		}

		select {
		case err := <-results:
			return err
		case <-ctx.Done():
			fmt.Println("lost")
			return nil
		}
	}

	fmt.Println("ready")
	if err := locks.Schedule(ctx, os.Args[1], os.Args[2], work, parseOptions(os.Args[3:])...); err != nil {
		log.Fatal(err)
	}
	fmt.Println("ended")
}

func hang() {
	for range time.Tick(50 * time.Millisecond) {
		if _, err := os.Stat("resume"); err == nil {
			return
		}
	}
}

// readCommands sends what the work must return to results.
func readCommands(stop func(), results chan<- error) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch lines.Text() {
		case "leave":
			results <- nil
		case "fail":
			results <- errors.New("the work failed")
		case "stop":
			stop()
			fmt.Println("stopping")
		case "cancel":
			stop()
			results <- context.Canceled
		}
	}
	os.Exit(0)
}

func parseOptions(args []string) (options []client.Option) {
	for _, arg := range args {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "max_delay_ms":
			options = append(options, client.MaxDelay(parseMillis(value)))
		case "attempts":
			n, _ := strconv.Atoi(value)
			options = append(options, client.Attempts(n))
		case "retry_delay_ms":
			options = append(options, client.RetryDelay(parseMillis(value)))
		case "max_hold_ms":
			options = append(options, client.MaxHold(parseMillis(value)))
		case "ttl_ms":
			options = append(options, client.TTL(parseMillis(value)))
		case "note":
			options = append(options, client.Note(value))
		}
	}
	return options
}

func parseMillis(text string) time.Duration {
	d, err := time.ParseDuration(text + "ms")
	if err != nil {
		log.Fatal(err)
	}
	return d
}
