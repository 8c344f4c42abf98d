// Command diamond runs two steps in parallel and joins their results in a struct. The fields are
// selected by pointer, so a wrong name or type does not compile. Start `fanfold dev`, then `go run
// ./docs/examples/diamond`.
package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/sdk"
)

// Extent holds the results of the two branches.
type Extent struct {
	Least    int
	Greatest int
	Numbers  []int
}

// The tasks of the diamond.
var (
	Numbers = sdk.NewTask("diamond.numbers", func(_ context.Context, n int) ([]int, error) {
		numbers := make([]int, n)
		for i := range numbers {
			numbers[i] = (i*7 + 3) % 11
		}
		return numbers, nil
	})
	Least = sdk.NewTask("diamond.least", func(_ context.Context, numbers []int) (int, error) {
		return slices.Min(numbers), nil
	})
	Greatest = sdk.NewTask("diamond.greatest", func(_ context.Context, numbers []int) (int, error) {
		return slices.Max(numbers), nil
	})
	Report = sdk.NewTask("diamond.report", func(_ context.Context, e Extent) (string, error) {
		return fmt.Sprintf("%d numbers from %d to %d", len(e.Numbers), e.Least, e.Greatest), nil
	})
)

// Describe runs Numbers, then Least and Greatest in parallel, then Report.
var Describe = sdk.NewWorkflow("describe", func(n sdk.Ref[int]) sdk.Ref[string] {
	numbers := sdk.Then(n, Numbers)
	least := sdk.Then(numbers, Least)
	greatest := sdk.Then(numbers, Greatest)
	return sdk.Then(sdk.Join(
		sdk.Into(least, func(e *Extent) *int { return &e.Least }),
		sdk.Into(greatest, func(e *Extent) *int { return &e.Greatest }),
		sdk.Into(numbers, func(e *Extent) *[]int { return &e.Numbers }),
	), Report)
})

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
	check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(Describe)
	var working sync.WaitGroup
	working.Go(func() { check(worker.Run(ctx)) })

	job, err := Describe.Submit(ctx, client, 5)
	check(err)
	text, err := job.Await(ctx)
	check(err)
	fmt.Println(text)

	stop() // shut the worker down gracefully
	working.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
