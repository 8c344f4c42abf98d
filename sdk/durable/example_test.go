package durable_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func Example() {
	quote := sdk.NewTask("quote", func(_ context.Context, airline string) (int, error) { return 100 * len(airline), nil })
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

	cluster, err := sdktest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	cluster.StartWorker(sdk.WorkerConfig{}, book, quote, release)

	ctx := context.Background()
	job, err := book.Submit(ctx, cluster.Client(), "12A", sdk.WithSignal(confirmed, true))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))
	// Output: seat 12A for 300 <nil>
}
