// Command tutorial is the program of docs/tutorial.md. Without arguments it runs a worker. With a
// file pattern it submits a word count and prints the job's ID.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/fanfold/fanfold/sdk"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()

	if len(args) == 0 {
		worker := sdk.NewWorker(client, sdk.WorkerConfig{})
		worker.Register(wordCount)
		return worker.Run(ctx)
	}
	if len(args) > 1 {
		return fmt.Errorf("got %d arguments: put the pattern in quotes", len(args))
	}
	job, err := wordCount.Submit(ctx, client, args[0])
	if err != nil {
		return err
	}
	fmt.Println(job.ID())
	return nil
}
