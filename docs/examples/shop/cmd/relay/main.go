// Command relay turns the shop's committed outbox rows into jobs.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/fanfold/fanfold/docs/examples/shop/store"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
)

func main() {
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
	box, err := outbox.New(client, outbox.Config{})
	if err != nil {
		return err
	}
	return box.Relay(ctx, db.DB, outbox.RelayConfig{})
}
