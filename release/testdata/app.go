package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/locksidecar/locksidecar/client"
)

func main() {
	locks, err := client.New(client.Config{})
	if err != nil {
		log.Fatal(err)
	}

	err = locks.Do(context.Background(), "installed", func(_ context.Context, lock *client.Lock) error {
		fmt.Println("held", lock.FencingToken)
		return nil
	}, client.Wait(30*time.Second))
	if err != nil {
		log.Fatal(err)
	}
}
