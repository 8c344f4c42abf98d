package data_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/embedded"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// demo starts an in-process node and a worker, with a store in a temporary directory.
func demo(units ...sdk.Registrable) (client *sdk.Client, dir string, stop func()) {
	dir = orExit(os.MkdirTemp("", "example"))
	before := os.Getenv(data.AddressVariable)
	os.Setenv(data.AddressVariable, filepath.Join(dir, "store"))
	node := orExit(sdktest.Start())
	if len(units) > 0 {
		node.StartWorker(sdk.WorkerConfig{}, units...)
	}
	return node.Client(), dir, func() {
		node.Close()
		os.Setenv(data.AddressVariable, before)
		os.RemoveAll(dir)
	}
}

func orExit[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func createFile(dir, name, text string) string {
	path := filepath.Join(dir, name)
	return orExit(path, os.WriteFile(path, []byte(text), 0o600))
}

func addUp(_ context.Context, _ string, values iter.Seq[int]) (total int, _ error) {
	for v := range values {
		total += v
	}
	return total, nil
}

// A word count with a combiner, and its two most frequent words.
func ExampleMapReduce() {
	wordCount := data.MapReduce("example.words",
		func(_ context.Context, line string, emit func(string, int)) error {
			for word := range strings.FieldsSeq(line) {
				emit(word, 1)
			}
			return nil
		}, addUp).Combine(func(a, b int) int { return a + b })

	dir, err := os.MkdirTemp("", "fanfold")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	book := filepath.Join(dir, "hamlet.txt")
	if err := os.WriteFile(book, []byte("to be or\nnot to be\n"), 0o600); err != nil {
		log.Fatal(err)
	}
	// Without this variable, intermediate files and results go to the user's cache directory.
	os.Setenv(data.AddressVariable, filepath.Join(dir, "store"))
	defer os.Unsetenv(data.AddressVariable)

	node, err := embedded.Open(filepath.Join(dir, "node"), embedded.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close() // also stops the worker
	ctx := context.Background()
	worker := sdk.NewWorker(node.Client(), sdk.WorkerConfig{})
	worker.Register(wordCount)
	go worker.Run(ctx)

	job, err := wordCount.Submit(ctx, node.Client(), data.Lines(book))
	if err != nil {
		log.Fatal(err)
	}
	counts, err := job.Await(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(counts.Top(ctx, 2, cmp.Compare))
	// Output: [{be 2} {to 2}] <nil>
}

func ExampleSort() {
	byLength := data.Sort("example.sort",
		func(_ context.Context, word string, emit func(int, string)) error {
			emit(len(word), word)
			return nil
		})

	ctx := context.Background()
	client, _, stop := demo(byLength)
	defer stop()
	job := orExit(byLength.Submit(ctx, client, data.List("cherry", "fig", "plum")))
	for row, err := range orExit(job.Await(ctx)).All(ctx) {
		fmt.Println(orExit(row, err).Value)
	}
	// Output:
	// fig
	// plum
	// cherry
}

// A group-by from a CSV file to a CSV file.
func ExampleTable_Write() {
	type Sale struct {
		City   string
		Amount int
	}
	totals := data.MapReduce("example.totals",
		func(_ context.Context, s Sale, emit func(string, int)) error {
			emit(s.City, s.Amount)
			return nil
		}, addUp)

	ctx := context.Background()
	client, dir, stop := demo(totals)
	defer stop()
	sales := createFile(dir, "sales.csv", "city,amount\nOslo,3\nLima,4\nOslo,5\n")
	job := orExit(totals.Submit(ctx, client, data.CSV[Sale](sales)))
	for _, file := range orExit(orExit(job.Await(ctx)).Write(ctx, filepath.Join(dir, "out"), data.AsCSV)) {
		fmt.Printf("%s", orExit(file.Bytes(ctx)))
	}
	// Output:
	// key,value
	// Lima,4
	// Oslo,8
}

// Two scans of a directory start one job for its file. In production the task runs on a schedule.
func ExampleWatch() {
	thumbnail := sdk.Declare[data.File, string]("example.thumbnail")
	inbox := data.Watch("example.inbox",
		func(ctx context.Context, f data.File, once sdk.SubmitOption) (data.Started, error) {
			return thumbnail.Submit(ctx, sdk.ClientOf(ctx), f, once)
		}, data.WatchConfig{Quiet: time.Millisecond})

	ctx := context.Background()
	client, dir, stop := demo(inbox)
	defer stop()
	createFile(dir, "scan.png", "pixels")
	for range 2 {
		job := orExit(inbox.Submit(ctx, client, data.Files(filepath.Join(dir, "*.png"))))
		fmt.Println(orExit(job.Await(ctx)).New, "new")
	}
	// Output:
	// 1 new
	// 0 new
}

// With this codec in sdk.ClientConfig.Codec, the cluster stores a reference instead of the value.
func ExampleLargeValues() {
	_, _, stop := demo()
	defer stop()
	codec := &data.LargeValues{Above: 1 << 10}
	document := []byte(`"` + strings.Repeat("x", 1<<20) + `"`)
	stored := orExit(codec.Encode(document, nil))
	fmt.Println(len(stored.Data) < 1<<10, len(orExit(codec.Decode(stored))) == len(document))
	// Output: true true
}
