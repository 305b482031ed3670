package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/locksidecar/locksidecar/client"
)

func Example() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	err = locks.Do(context.Background(), "orders/42", func(ctx context.Context, lock *client.Lock) error {
		fmt.Println("working on", lock.Key) // stop when ctx is canceled
		return nil
	}, client.Wait(time.Minute))

	switch {
	case errors.Is(err, client.ErrHeld):
		fmt.Println("another worker has the order")
	case errors.Is(err, client.ErrLost):
		fmt.Println("another worker may have changed the order too")
	case err != nil:
		log.Fatal(err)
	}
	// Output: working on orders/42
}

func ExampleClient_Acquire() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	lock, err := locks.Acquire(context.Background(), "exports", client.Limit(3))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("one of at most three exports") // stop when lock.Context() is canceled

	if err := lock.Release(); err != nil {
		log.Fatal(err) // the lock was lost during the work
	}
	// Output: one of at most three exports
}

func ExampleClient_Lead() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	ctx, shutDown := context.WithCancel(context.Background()) // or signal.NotifyContext
	defer shutDown()

	err = locks.Lead(ctx, "leader", func(ctx context.Context, _ *client.Lock) error {
		fmt.Println("leading")
		shutDown()
		<-ctx.Done()
		fmt.Println("finishing, still under the lock")
		return nil
	}, client.Note("10.0.0.7:8080"))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// leading
	// finishing, still under the lock
}

func ExampleClient_Schedule() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	ctx, shutDown := context.WithCancel(context.Background()) // or signal.NotifyContext
	defer shutDown()

	err = locks.Schedule(ctx, "report", "@every 2s", func(ctx context.Context, _ *client.Lock, tick time.Time) error {
		fmt.Println("reporting for a tick in", tick.Location())
		shutDown()
		fmt.Println("finishing; the context's error is", ctx.Err())
		return nil
	}, client.Attempts(3))
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// reporting for a tick in UTC
	// finishing; the context's error is <nil>
}

func ExampleClient_Watch() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	for snapshot, err := range locks.Watch(context.Background(), "scheduler") {
		if err != nil {
			log.Print(err)
			continue // Watch reconnects, or ends
		}
		if len(snapshot.Holders) == 0 {
			fmt.Println("no leader")
			break
		}
		fmt.Println("the leader is at", snapshot.Holders[0].Note)
	}
	// Output: no leader
}
