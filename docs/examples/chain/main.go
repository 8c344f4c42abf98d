// Command chain runs three steps in order. The compiler checks that each accepts the result of the
// previous one. Start `fanfold dev`, then `go run ./docs/examples/chain`.
package main

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk"
)

// The tasks of the chain.
var (
	Split = sdk.NewTask("chain.split", func(_ context.Context, text string) ([]string, error) {
		return strings.Fields(text), nil
	})
	Longest = sdk.NewTask("chain.longest", func(_ context.Context, words []string) (string, error) {
		longest := ""
		for _, word := range words {
			if len(word) > len(longest) {
				longest = word
			}
		}
		return longest, nil
	})
	Shout = sdk.NewTask("chain.shout", func(_ context.Context, word string) (string, error) {
		return strings.ToUpper(word) + "!", nil
	})
)

// LongestWord runs three tasks in order, each on the result of the previous one.
var LongestWord = sdk.NewWorkflow("longest-word", func(text sdk.Ref[string]) sdk.Ref[string] {
	words := sdk.Then(text, Split)
	word := sdk.Then(words, Longest)
	return sdk.Then(word, Shout)
})

func main() {
	ctx, stop := context.WithCancel(context.Background())
	client, err := sdk.NewClient(sdk.FromEnv()) // FANFOLD_ADDR, or 127.0.0.1:7400
	check(err)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(LongestWord)
	var working sync.WaitGroup
	working.Go(func() { check(worker.Run(ctx)) })

	job, err := LongestWord.Submit(ctx, client, "one log entry for each step")
	check(err)
	word, err := job.Await(ctx)
	check(err)
	fmt.Println(word)

	stop() // shut the worker down gracefully
	working.Wait()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
