package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/embedded"
)

// These are the examples of the names under "Start here". The documentation shows each as a complete
// program, with the helpers that it calls, provided that it uses nothing from another test file.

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

	counts, err := runJob(wordCount, "to be or\nnot to be")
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

// A task's input and result can be of any type that JSON can encode.
func ExampleNewTask() {
	type Order struct {
		Item     string
		Quantity int
	}
	confirm := sdk.NewTask("confirm", func(_ context.Context, order Order) (string, error) {
		return fmt.Sprintf("%d %s confirmed", order.Quantity, order.Item), nil
	}, sdk.Timeout(time.Minute))

	fmt.Println(runJob(confirm, Order{Item: "pencils", Quantity: 3}))
	// Output: 3 pencils confirmed <nil>
}

// The workflow's function builds a graph, before any job exists. A Ref stands for a value that each
// job computes later.
func ExampleNewWorkflow() {
	split := sdk.NewTask("split", func(_ context.Context, text string) ([]string, error) {
		return strings.Fields(text), nil
	})
	upper := sdk.NewTask("upper", func(_ context.Context, word string) (string, error) {
		return strings.ToUpper(word), nil
	})
	shout := sdk.NewWorkflow("shout", func(text sdk.Ref[string]) sdk.Ref[[]string] {
		words := sdk.Then(text, split)
		return sdk.Each(words, upper)
	})

	fmt.Println(runJob(shout, "mind the gap"))
	// Output: [MIND THE GAP] <nil>
}

// The result of one step is the input of the next. The compiler checks that their types match.
func ExampleThen() {
	price := sdk.NewTask("price", func(_ context.Context, quantity int) (int, error) {
		return 250 * quantity, nil
	})
	invoice := sdk.NewTask("invoice", func(_ context.Context, cents int) (string, error) {
		return fmt.Sprintf("please pay %d cents", cents), nil
	})
	checkout := sdk.NewWorkflow("checkout", func(quantity sdk.Ref[int]) sdk.Ref[string] {
		cents := sdk.Then(quantity, price)
		return sdk.Then(cents, invoice)
	})

	fmt.Println(runJob(checkout, 3))
	// Output: please pay 750 cents <nil>
}

// Up to two items run at a time. The results are in the order of the input.
func ExampleEach() {
	square := sdk.NewTask("square", func(_ context.Context, n int) (int, error) {
		return n * n, nil
	})
	squares := sdk.NewWorkflow("squares", func(numbers sdk.Ref[[]int]) sdk.Ref[[]int] {
		return sdk.Each(numbers, square, sdk.MaxParallel(2))
	})

	fmt.Println(runJob(squares, []int{3, 1, 2}))
	// Output: [9 1 4] <nil>
}

// Each task adds up to two numbers. Further tasks add their results, until one is left.
func ExampleFold() {
	add := sdk.NewTask("add", func(_ context.Context, numbers []int) (int, error) {
		total := 0
		for _, n := range numbers {
			total += n
		}
		return total, nil
	})
	sum := sdk.NewWorkflow("sum", func(numbers sdk.Ref[[]int]) sdk.Ref[int] {
		return sdk.Fold(numbers, add, sdk.FanIn(2))
	})

	fmt.Println(runJob(sum, []int{1, 2, 3, 4, 5}))
	// Output: 15 <nil>
}

// A payment fails twice, and succeeds on the third attempt.
func ExampleRetry() {
	policy := sdk.RetryPolicy{MaxAttempts: 4, First: 10 * time.Millisecond, Factor: 2}
	pay := sdk.NewTask("pay", func(ctx context.Context, order int) (string, error) {
		attempt := sdk.Info(ctx).Attempt
		if attempt < 3 {
			return "", errors.New("the bank is busy")
		}
		return fmt.Sprintf("order %d was paid on attempt %d", order, attempt), nil
	}, sdk.Retry(policy))

	fmt.Println(runJob(pay, 123))
	// Output: order 123 was paid on attempt 3 <nil>
}

// This program needs a cluster: start "fanfold dev", or set FANFOLD_ADDR. It prints "Hello, Ann".
func ExampleNewClient() {
	greet := sdk.NewTask("greet", func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	})

	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(greet)
	go worker.Run(ctx)

	job, err := greet.Submit(ctx, client, "Ann")
	if err != nil {
		log.Fatal(err)
	}
	greeting, err := job.Await(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(greeting)
}

// The worker runs up to 16 tasks at a time, and shuts down gracefully when its context is canceled.
func ExampleNewWorker() {
	greet := sdk.NewTask("greet", func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	})

	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	client, stop := startNode()
	defer stop()

	worker := sdk.NewWorker(client, sdk.WorkerConfig{Queues: map[string]int{"default": 16}})
	worker.Register(greet)
	stopped := make(chan error)
	go func() { stopped <- worker.Run(ctx) }()

	job, err := greet.Submit(ctx, client, "Ann")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(job.Await(ctx))

	cancel() // without this line, the worker runs until the process gets a signal
	fmt.Println("stopped:", <-stopped)
	// Output:
	// Hello, Ann <nil>
	// stopped: <nil>
}

// Submit returns when the job is stored. The job waits in its queue until there is a worker.
func ExampleWorkflow_Submit() {
	greet := sdk.NewTask("greet", func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	})
	greetAll := sdk.NewWorkflow("greet-all", func(names sdk.Ref[[]string]) sdk.Ref[[]string] {
		return sdk.Each(names, greet)
	})

	ctx := context.Background()
	client, stop := startNode()
	defer stop()
	job, err := greetAll.Submit(ctx, client, []string{"Ann", "Bo"})
	if err != nil {
		log.Fatal(err)
	}

	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(greetAll)
	go worker.Run(ctx)
	greetings, err := job.Await(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%q\n", greetings)
	// Output: ["Hello, Ann" "Hello, Bo"]
}

// With an idempotency key, a repeated submission returns the first job.
func ExampleTask_Submit() {
	greet := sdk.NewTask("greet", func(_ context.Context, name string) (string, error) {
		return "Hello, " + name, nil
	})

	ctx := context.Background()
	client, stop := startNode()
	defer stop()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(greet)
	go worker.Run(ctx)

	for range 2 {
		job, err := greet.Submit(ctx, client, "Ann", sdk.JobKey("greet/ann"))
		if err != nil {
			log.Fatal(err)
		}
		greeting, err := job.Await(ctx)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s (existing job: %t)\n", greeting, job.Existing())
	}
	// Output:
	// Hello, Ann (existing job: false)
	// Hello, Ann (existing job: true)
}

// A JobError means that the job has failed or been canceled. After another error, such as an expired
// context, the job may still be running.
func ExampleJob_Await() {
	withdraw := sdk.NewTask("withdraw", func(_ context.Context, amount int) (int, error) {
		if amount > 100 {
			return 0, sdk.Permanent(errors.New("insufficient funds"))
		}
		return 100 - amount, nil
	})

	ctx := context.Background()
	client, stop := startNode()
	defer stop()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(withdraw)
	go worker.Run(ctx)

	for _, amount := range []int{30, 500} {
		job, err := withdraw.Submit(ctx, client, amount)
		if err != nil {
			log.Fatal(err)
		}
		balance, err := job.Await(ctx)
		var failed *sdk.JobError
		switch {
		case errors.As(err, &failed):
			fmt.Println("failed:", failed.Message)
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println("balance:", balance)
		}
	}
	// Output:
	// balance: 70
	// failed: insufficient funds
}

// runJob starts a node and a worker, submits a task or workflow, and waits for its result.
func runJob[In, Out any](unit sdk.Submittable[In, Out], in In) (out Out, err error) {
	ctx := context.Background()
	client, stop := startNode()
	defer stop()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(unit)
	go worker.Run(ctx)

	job, err := unit.Submit(ctx, client, in)
	if err != nil {
		return out, err
	}
	return job.Await(ctx)
}

// startNode runs a temporary node in this process. To use a cluster, call sdk.NewClient instead.
func startNode() (client *sdk.Client, stop func()) {
	dir, err := os.MkdirTemp("", "fanfold")
	if err != nil {
		log.Fatal(err)
	}
	node, err := embedded.Open(dir, embedded.Config{})
	if err != nil {
		log.Fatal(err)
	}
	return node.Client(), func() {
		node.Close() // also stops the workers
		os.RemoveAll(dir)
	}
}
