// Command failures shows three ways to handle failed items in a map: Tolerate omits a few from the
// result, EachSettled returns every error as a value, and RunAll lets a retry repeat only the items
// that failed. Start `fanfold dev`, then `go run ./docs/examples/failures`.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"

	"github.com/fanfold/fanfold/sdk"
)

// Parse fails permanently if its input is not a number.
var Parse = sdk.NewTask("failures.parse", func(_ context.Context, text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, sdk.Permanent(err)
	}
	return n, nil
})

// Sum adds numbers. The sum of none is 0.
var Sum = sdk.NewTask("failures.sum", func(_ context.Context, numbers []int) (int, error) {
	sum := 0
	for _, n := range numbers {
		sum += n
	}
	return sum, nil
})

// Explain describes the outcome of each item.
var Explain = sdk.NewTask("failures.explain", func(_ context.Context, items []sdk.Settled[int]) ([]string, error) {
	lines := make([]string, len(items))
	for i, item := range items {
		if n, err := item.Get(); err != nil {
			lines[i] = "bad: " + err.Error()
		} else {
			lines[i] = fmt.Sprintf("good: %d", n)
		}
	}
	return lines, nil
})

// SumOfNumbers tolerates two failed items. A third fails the job.
var SumOfNumbers = sdk.NewWorkflow("sum-of-numbers", func(texts sdk.Ref[[]string]) sdk.Ref[int] {
	return sdk.Fold(sdk.Each(texts, Parse, sdk.Tolerate(2)), Sum)
})

// Explanation never fails because of an item.
var Explanation = sdk.NewWorkflow("explanation", func(texts sdk.Ref[[]string]) sdk.Ref[[]string] {
	return sdk.Then(sdk.EachSettled(texts, Parse), Explain)
})

// Size returns a file's size, and fails if the file does not exist.
var Size = sdk.NewTask("failures.size", func(_ context.Context, path string) (int, error) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, sdk.Permanent(err)
	}
	return int(info.Size()), nil
})

// SizeOfAll checks every file and fails if any is missing. A retry checks only the missing ones.
var SizeOfAll = sdk.NewWorkflow("size-of-all", func(paths sdk.Ref[[]string]) sdk.Ref[int] {
	return sdk.Fold(sdk.Each(paths, Size, sdk.RunAll()), Sum)
})

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
	check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(SumOfNumbers, Explanation)
	var working sync.WaitGroup
	working.Go(func() { check(worker.Run(ctx)) })

	texts := []string{"1", "two", "3", "4"}
	sumJob, err := SumOfNumbers.Submit(ctx, client, texts)
	check(err)
	explainJob, err := Explanation.Submit(ctx, client, texts)
	check(err)
	sum, err := sumJob.Await(ctx)
	check(err)
	lines, err := explainJob.Await(ctx)
	check(err)
	fmt.Println("sum of the good ones:", sum)
	for _, line := range lines {
		fmt.Println(line)
	}

	stop() // shut the worker down gracefully
	working.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
