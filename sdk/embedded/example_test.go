package embedded_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// A job survives a restart: it is submitted before the node is closed, and runs after the directory
// is opened again. An application uses a permanent directory, such as "fanfold-data".
func ExampleOpen() {
	greet := sdk.NewTask("greet", func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	})

	ctx := context.Background()
	dir, err := os.MkdirTemp("", "fanfold")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	node, err := embedded.Open(dir, embedded.Config{})
	if err != nil {
		log.Fatal(err)
	}
	job, err := greet.Submit(ctx, node.Client(), "Ann")
	if err != nil {
		log.Fatal(err)
	}
	if err := node.Close(); err != nil {
		log.Fatal(err)
	}

	node, err = embedded.Open(dir, embedded.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close() // also stops the worker
	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
	worker.Register(greet)
	go worker.Run(ctx)

	fmt.Println(greet.Attach(node.Client(), job.ID()).Await(ctx))
	// Output: Hello, Ann <nil>
}
