package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// mustSubmit submits a job of the task double, and panics if it is rejected.
func mustSubmit(in int, opts ...sdk.SubmitOption) *sdk.Job[int] {
	job, err := double.Submit(context.Background(), exampleClient(), in, opts...)
	if err != nil {
		log.Fatal(err)
	}
	return job
}

// While an unfinished job holds the key, another submission returns that job or is rejected.
func ExampleUnique() {
	first := mustSubmit(1, sdk.Unique(sdk.UniqueConfig{Key: "invoice-7"}))
	second := mustSubmit(2, sdk.Unique(sdk.UniqueConfig{Key: "invoice-7"}))
	fmt.Println(second.ID() == first.ID(), second.Existing())
	_, err := double.Submit(context.Background(), exampleClient(), 3, sdk.Unique(sdk.UniqueConfig{Key: "invoice-7", OnConflict: sdk.Reject}))
	fmt.Println(errors.Is(err, sdk.ErrExists))
	defer runWorker(double)()
	fmt.Println(first.Await(context.Background()))
	third := mustSubmit(3, sdk.Unique(sdk.UniqueConfig{Key: "invoice-7"})) // the key is free
	fmt.Println(third.Existing())
	// Output:
	// true true
	// true
	// 2 <nil>
	// false
}

// At most one job is created per minute, even if the first has already finished.
func ExampleThrottle() {
	defer runWorker(double)()
	first := mustSubmit(1, sdk.Throttle("digest-42", time.Minute))
	fmt.Println(first.Await(context.Background()))
	fmt.Println(mustSubmit(2, sdk.Throttle("digest-42", time.Minute)).ID() == first.ID())
	// Output:
	// 2 <nil>
	// true
}

// Three submissions in quick succession become one job, with the last input.
func ExampleDebounce() {
	defer runWorker(double)()
	var job *sdk.Job[int]
	for change := range 3 {
		job = mustSubmit(change, sdk.Debounce("search-index", 300*time.Millisecond, 10*time.Second))
	}
	fmt.Println(job.Await(context.Background()))
	// Output: 4 <nil>
}

// For each key, one job runs and only the latest waits. The jobs in between are canceled.
func ExampleKeepLatest() {
	ctx := context.Background()
	started, gate := make(chan int, 3), make(chan struct{})
	build := sdk.NewTask("example.build", func(_ context.Context, commit int) (int, error) {
		started <- commit
		<-gate
		return commit, nil
	})
	defer runWorker(build)()
	var jobs []*sdk.Job[int]
	for commit := range 3 {
		job, err := build.Submit(ctx, exampleClient(), commit, sdk.KeepLatest("main"))
		if err != nil {
			log.Fatal(err)
		}
		jobs = append(jobs, job)
		if commit == 0 {
			<-started
		}
	}
	close(gate)
	for _, job := range jobs {
		commit, err := job.Await(ctx)
		fmt.Println(commit, errors.Is(err, sdk.ErrJobCanceled))
	}
	// Output:
	// 0 false
	// 0 true
	// 2 false
}

// A batch runs a callback when all of its jobs have succeeded.
func ExampleClient_NewBatch() {
	ctx := context.Background()
	outcomes := make(chan sdk.BatchOutcome[string], 1)
	notify := sdk.NewTask("example.notify", func(_ context.Context, o sdk.BatchOutcome[string]) (bool, error) {
		outcomes <- o
		return true, nil
	})
	defer runWorker(double, notify)()
	batch, err := exampleClient().NewBatch(ctx, sdk.BatchConfig{Name: "import", OnSuccess: sdk.Callback(notify, "tell the team")})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := sdk.SubmitBatch(ctx, exampleClient(), double, []int{1, 2, 3}, sdk.InBatch(batch)); err != nil {
		log.Fatal(err)
	}
	if err := batch.Close(ctx); err != nil {
		log.Fatal(err)
	}
	o := <-outcomes
	fmt.Println(o.Event, o.Succeeded, o.Data)
	// Output: success 3 tell the team
}

// A partition is a fairness key, such as a customer ID. Limits can apply to each key separately.
func ExamplePartition() {
	defer runWorker(double)()
	fmt.Println(mustSubmit(4, sdk.Partition("customer-7")).Await(context.Background()))
	// Output: 8 <nil>
}

func ExampleRunIn() {
	defer runWorker(double)()
	start := time.Now()
	result, err := mustSubmit(21, sdk.RunIn(200*time.Millisecond)).Await(context.Background())
	fmt.Println(result, err, time.Since(start) >= 200*time.Millisecond)
	// Output: 42 <nil> true
}

// A workflow can be scheduled in the same way as a task.
func ExampleWorkflow_Schedule() {
	ctx, client := context.Background(), exampleClient()
	twice := sdk.NewWorkflow("example.twice", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, double), double) })
	defer runWorker(twice)()
	if err := twice.Schedule(ctx, client, 3, sdk.Schedule{Name: "nightly", Cron: "0 3 * * *", Zone: "Europe/Berlin"}); err != nil {
		log.Fatal(err)
	}
	id, err := client.TriggerSchedule(ctx, "nightly", time.Now())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(twice.Attach(client, id).Await(ctx))
	// Output: 12 <nil>
}
