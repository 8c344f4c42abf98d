package durable_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// A booking asks for two quotes in parallel, holds a seat, and waits up to a day for a confirmation.
func ExampleDefine() {
	quote := sdk.NewTask("quote", func(_ context.Context, airline string) (int, error) {
		return 100 * len(airline), nil
	})
	release := sdk.NewTask("release", func(_ context.Context, seat string) (bool, error) { return true, nil })
	confirmed := sdk.NewSignal[bool]("confirmed")

	book := durable.Define("book", func(ctx context.Context, seat string) (string, error) {
		prices, err := durable.All(ctx, durable.Start(ctx, quote, "north"), durable.Start(ctx, quote, "sun"))
		if err != nil {
			return "", err
		}
		durable.Compensate(ctx, "hold", release, seat)
		ticket, err := durable.Step(ctx, "hold", func(context.Context) (string, error) {
			return fmt.Sprintf("seat %s for %d", seat, min(prices[0], prices[1])), nil
		})
		if err != nil {
			return "", err
		}
		_, err = durable.Receive(ctx, confirmed, 24*time.Hour) // an error releases the seat
		return ticket, err
	})

	dir, err := os.MkdirTemp("", "fanfold")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	node, err := embedded.Open(dir, embedded.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close() // also stops the worker

	ctx := context.Background()
	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
	worker.Register(book, quote, release)
	go worker.Run(ctx)

	job, err := book.Submit(ctx, node.Client(), "12A", sdk.WithSignal(confirmed, true))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))
	// Output: seat 12A for 300 <nil>
}
