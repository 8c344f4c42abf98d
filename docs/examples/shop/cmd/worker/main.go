// Command worker runs the shop's tasks.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/docs/examples/shop/handlers"
	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
	"github.com/fanfold/fanfold/docs/examples/shop/store"
	"github.com/fanfold/fanfold/sdk"
)

var lease = flag.Duration("lease", 15*time.Second, "how long the cluster waits for a silent worker")

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := store.Open()
	if err != nil {
		return err
	}
	defer db.Close()
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()
	if err := configure(ctx, client); err != nil {
		return err
	}
	h := &handlers.Handlers{Payments: db, Backend: db}
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 8, "warehouse": 2}, LeaseTTL: *lease})
	worker.Register(h.Bindings()...)
	return worker.Run(ctx)
}

// configure is idempotent, so every worker calls it at startup.
func configure(ctx context.Context, client *sdk.Client) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := client.SetLimit(ctx, sdk.Limit{
		Scope: sdk.LimitTask, Name: jobs.Charge.Name(), PerPartition: true,
		Kind: sdk.LimitRate, N: 20, Period: time.Second, Burst: 20,
	})
	if err != nil {
		return err
	}
	return jobs.Nightly.Schedule(ctx, client, struct{}{}, sdk.Schedule{Name: "nightly", Cron: "0 3 * * *", Zone: "UTC"})
}
