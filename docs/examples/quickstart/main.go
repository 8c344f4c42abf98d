// Command quickstart is the README's program. It counts words in a map-reduce job, as both worker
// and client. Start `fanfold dev`, then `go run ./docs/examples/quickstart`.
package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk"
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
	ctx, stop := context.WithCancel(context.Background())
	client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
	check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(words)
	var working sync.WaitGroup
	working.Go(func() { check(worker.Run(ctx)) })
	job, err := words.Submit(ctx, client, []string{"to be", "or not to be"})
	check(err)
	total, err := job.Await(ctx)
	check(err)
	fmt.Println(total, "words") // 6 words
	stop()                      // shut the worker down gracefully
	working.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
