package sdk_test

import (
	"context"
	"log"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// The examples run on a node in this process.
var node = sync.OnceValue(func() *sdktest.Cluster {
	c, err := sdktest.Start()
	if err != nil {
		log.Fatal(err)
	}
	return c
})

// exampleClient stands in for sdk.NewClient(sdk.ClientConfig{Addresses: ...}).
func exampleClient() *sdk.Client { return node().Client() }

// runWorker runs a worker for the tasks until the function that it returns is called.
func runWorker(units ...sdk.Registrable) (stop func()) {
	w := node().StartWorker(sdk.WorkerConfig{}, units...)
	return func() {
		if err := w.Stop(); err != nil {
			log.Fatal(err)
		}
	}
}

// run submits a task or workflow, runs a worker for it, and waits for the result.
func run[In, Out any](unit sdk.Submittable[In, Out], in In, tasks ...sdk.Registrable) (out Out, err error) {
	defer runWorker(append(tasks, unit)...)()
	job, err := unit.Submit(context.Background(), exampleClient(), in)
	if err != nil {
		return out, err
	}
	return job.Await(context.Background())
}
