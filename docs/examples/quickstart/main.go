// Command quickstart is the README's program. It counts words in a map-reduce job, on an embedded
// node: `go run ./docs/examples/quickstart`.
package main

import (
	"context"
	"fmt"
	"log"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/embedded"
)

var (
	count = sdk.NewTask("count", func(_ context.Context, line string) (int, error) {
		return len(strings.Fields(line)), nil
	})
	sum = sdk.NewTask("sum", func(_ context.Context, parts []int) (total int, _ error) {
		for _, n := range parts {
			total += n
		}
		return total, nil
	})
	words = sdk.NewWorkflow("words", func(lines sdk.Ref[[]string]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(lines, count), sum) // fan out, then fan in
	})
)

func main() {
	ctx := context.Background()
	node, err := embedded.Open("fanfold-data", embedded.Config{})
	check(err)
	defer node.Close() // waits for the worker
	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
	worker.Register(words)
	go worker.Run(ctx)
	job, err := words.Submit(ctx, node.Client(), []string{"to be", "or not to be"})
	check(err)
	total, err := job.Await(ctx)
	check(err)
	fmt.Println(total, "words") // 6 words
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
