package howto

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/fanfold/fanfold/sdk"
)

// work runs tasks until SIGTERM or Ctrl-C, then shuts down gracefully.
func work(ctx context.Context, client *sdk.Client) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 8, "mail": 2}})
	worker.Register(Charge, Send)
	return worker.Run(ctx)
}
