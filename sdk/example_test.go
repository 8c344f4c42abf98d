package sdk_test

import (
	"context"
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"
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

// A word count: a map counts the words of each line, and a fold merges the counts.
func Example() {
	type Counts map[string]int
	split := sdk.NewTask("split", func(_ context.Context, text string) ([]string, error) {
		return strings.Split(text, "\n"), nil
	})
	count := sdk.NewTask("count", func(_ context.Context, line string) (Counts, error) {
		counts := Counts{}
		for word := range strings.FieldsSeq(line) {
			counts[word]++
		}
		return counts, nil
	})
	merge := sdk.NewTask("merge", func(_ context.Context, parts []Counts) (Counts, error) {
		total := Counts{}
		for _, part := range parts {
			for word, n := range part {
				total[word] += n
			}
		}
		return total, nil
	})
	wordCount := sdk.NewWorkflow("wordcount", func(text sdk.Ref[string]) sdk.Ref[Counts] {
		lines := sdk.Then(text, split)
		counts := sdk.Each(lines, count, sdk.MaxParallel(64))
		return sdk.Fold(counts, merge, sdk.FanIn(16))
	})

	ctx := context.Background()
	client := exampleClient()
	defer runWorker(wordCount)()
	job, err := wordCount.Submit(ctx, client, "to be or\nnot to be")
	if err != nil {
		log.Fatal(err)
	}
	counts, err := job.Await(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for _, word := range slices.Sorted(maps.Keys(counts)) {
		fmt.Println(word, counts[word])
	}
	// Output:
	// be 2
	// not 1
	// or 1
	// to 2
}
