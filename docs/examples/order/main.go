// Command order processes one order durably. The customer is charged once, even if the payment
// service fails a few times or the worker or the leader crashes. Start `fanfold dev`, then run:
//
//	go run ./docs/examples/order
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Order is the input of ProcessOrder, and Receipt its result.
type (
	Order   struct{ ID, Cents int }
	Receipt struct{ Text string }
)

// ProcessOrder charges an order. It is retried after 1 s, 2 s and 4 s.
var ProcessOrder = sdk.NewTask("orders.process", process,
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 4, First: time.Second, Factor: 2}))

// payments stands in for a payment service that is down for the first two calls.
var payments = &gateway{failures: 2, charged: make(map[string]int)}

func process(ctx context.Context, order Order) (Receipt, error) {
	if order.Cents <= 0 {
		return Receipt{}, sdk.Permanent(fmt.Errorf("order %d costs nothing", order.ID)) // a retry cannot succeed
	}
	// The idempotency key is the same in every attempt, so the service can detect a repeated
	// request.
	if err := payments.charge(sdk.Key(ctx), order.Cents); err != nil {
		return Receipt{}, err
	}
	return Receipt{Text: fmt.Sprintf("order %d: %d.%02d paid", order.ID, order.Cents/100, order.Cents%100)}, nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
	if err != nil {
		log.Fatal(err)
	}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 4}})
	worker.Register(ProcessOrder)
	var working sync.WaitGroup
	working.Go(func() {
		if err := worker.Run(ctx); err != nil {
			log.Fatal(err)
		}
	})

	receipt, err := pay(ctx, client, Order{ID: 123, Cents: 4599})
	stop() // shut the worker down gracefully, even after an error
	working.Wait()
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(receipt.Text)
}

// pay submits an order and waits for its receipt.
func pay(ctx context.Context, client *sdk.Client, order Order) (Receipt, error) {
	job, err := ProcessOrder.Submit(ctx, client, order)
	if err != nil {
		return Receipt{}, err
	}
	return job.Await(ctx)
}
