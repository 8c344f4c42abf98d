// Command tutorial is the order program of docs/tutorial.md and docs/first-tests.md. Its charge
// lacks an idempotency key on purpose: the second page finds and fixes that.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/fanfold/fanfold/sdk"
)

var commands = map[string]func(context.Context, *sdk.Client) error{
	"worker":   work,
	"checkout": func(ctx context.Context, c *sdk.Client) error { return submit(ctx, c, checkout) },
	"preorder": func(ctx context.Context, c *sdk.Client) error { return submit(ctx, c, preorder) },
}

func work(ctx context.Context, client *sdk.Client) error {
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(checkout, preorder, charge, ship)
	return worker.Run(ctx)
}

func submit(ctx context.Context, client *sdk.Client, workflow sdk.Submittable[int, string]) error {
	order, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		return err
	}
	job, err := workflow.Submit(ctx, client, order, sdk.JobKey(fmt.Sprint("order/", order)))
	if err != nil {
		return err
	}
	fmt.Println(job.ID())
	return nil
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 || commands[os.Args[1]] == nil {
		log.Fatal("usage: orders worker | checkout NUMBER | preorder NUMBER")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if err := commands[os.Args[1]](ctx, client); err != nil {
		log.Fatal(err)
	}
}
