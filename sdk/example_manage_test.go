package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync/atomic"

	"github.com/fanfold/fanfold/sdk"
)

// The fork reuses the result of the first step and runs only the second.
func ExampleClient_Fork() {
	ctx, client := context.Background(), exampleClient()
	var fetches, renders atomic.Int64
	count := func(n *atomic.Int64) sdk.Func[int64, int64] {
		return func(context.Context, int64) (int64, error) { return n.Add(1), nil }
	}
	report := sdk.NewWorkflow("fork", func(in sdk.Ref[int64]) sdk.Ref[int64] {
		fetched := sdk.Then(in, sdk.NewTask("fork.fetch", count(&fetches)))
		return sdk.Then(fetched, sdk.NewTask("fork.render", count(&renders)))
	})
	defer runWorker(report)()
	job, err := report.Submit(ctx, client, 0)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := job.Await(ctx); err != nil {
		log.Fatal(err)
	}
	again := sdk.WithAnswers(sdk.Answers{Repeat: []string{"fork.render"}})
	id, err := client.Fork(ctx, job.ID(), "fork.render", again)
	if err != nil {
		log.Fatal(err)
	}
	_, err = report.Attach(client, id).Await(ctx)
	fmt.Println(fetches.Load(), renders.Load(), err)
	// Output: 1 2 <nil>
}

func ExampleClient_Pause() {
	ctx, client := context.Background(), exampleClient()
	task := reply[int]("pause", "done")
	job, err := task.Submit(ctx, client, 0)
	if err != nil {
		log.Fatal(err)
	}
	if err := client.Pause(ctx, job.ID(), "maintenance"); err != nil {
		log.Fatal(err)
	}
	defer runWorker(task)()
	status, err := job.Status(ctx)
	fmt.Println(status.GetState(), err)
	if err := client.Resume(ctx, job.ID()); err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))
	// Output:
	// PAUSED <nil>
	// done <nil>
}

// Inspect the dead-letter queue, and replay a job after the cause is fixed.
func ExampleClient_Dead() {
	ctx, client := context.Background(), exampleClient()
	var fixed atomic.Bool
	send := sdk.NewTask("dead-letter", func(context.Context, string) (string, error) {
		if !fixed.Load() {
			return "", errors.New("mail server is down")
		}
		return "sent", nil
	}, sdk.NoRetry())
	if _, err := run(send, "ada@example.com"); !errors.Is(err, sdk.ErrJobFailed) {
		log.Fatal(err)
	}
	fixed.Store(true)
	defer runWorker(send)()
	for dead, err := range client.Dead(ctx, sdk.DeadFilter{Workflow: "dead-letter"}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(dead.GetMessage())
		if err := client.Retry(ctx, dead.GetId()); err != nil {
			log.Fatal(err)
		}
		fmt.Println(send.Attach(client, dead.GetId()).Await(ctx))
	}
	// Output:
	// mail server is down
	// sent <nil>
}

// A job publishes state that anyone with its ID can query.
func ExampleNewView() {
	ctx, client := context.Background(), exampleClient()
	location := sdk.NewView[string]("location")
	ship := sdk.NewTask("view", func(ctx context.Context, city string) (bool, error) {
		return true, location.Publish(ctx, city)
	})
	defer runWorker(ship)()
	job, err := ship.Submit(ctx, client, "Lisbon")
	if err != nil {
		log.Fatal(err)
	}
	if _, err := job.Await(ctx); err != nil {
		log.Fatal(err)
	}
	seen, err := location.Read(ctx, client, job.ID())
	fmt.Println(seen.Value, err)
	// Output: Lisbon <nil>
}

// Search attributes find jobs by application data, such as a customer.
func ExampleAttributes() {
	ctx, client := context.Background(), exampleClient()
	invoice := sdk.Declare[int, int]("attributes")
	for _, customer := range []string{"acme", "globex"} {
		_, err := invoice.Submit(ctx, client, 0, sdk.Attributes(map[string]string{"customer": customer}))
		if err != nil {
			log.Fatal(err)
		}
	}
	for job, err := range client.List(ctx, sdk.JobFilter{Where: &sdk.Having{"customer": "acme"}}) {
		fmt.Println(job.GetAttributes(), err)
	}
	// Output: map[customer:acme] <nil>
}

// Two versions of a worker are deployed, and the job is pinned to one.
func ExampleOnVersion() {
	ctx := context.Background()
	task := sdk.Declare[int, string]("versioned")
	for _, version := range []string{"v1", "v2"} {
		handler := task.Bind(func(context.Context, int) (string, error) { return version, nil })
		defer node().StartWorker(sdk.WorkerConfig{Version: version}, handler).Stop()
	}
	job, err := task.Submit(ctx, exampleClient(), 0, sdk.OnVersion("v2"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))
	// Output: v2 <nil>
}
