// Command data runs map-reduce jobs over files: a word count (the top ten, or CSV files), a sort, a
// join of two CSV files, PageRank over the imports of a Go source tree, and a daily pipeline. It is
// both worker and client. Start `fanfold dev`, then run one of:
//
//	go run ./docs/examples/data words 'books/**/*.txt'
//	go run ./docs/examples/data words 'books/**/*.txt' counts/
//	go run ./docs/examples/data sort access.log
//	go run ./docs/examples/data sort s3://bucket/in s3://bucket/out
//	go run ./docs/examples/data join customers.csv orders.csv
//	go run ./docs/examples/data pagerank "$(go env GOROOT)/src"
//	go run ./docs/examples/data daily /srv/shop
//
// On further machines, `go run ./docs/examples/data work` is only a worker.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	_ "github.com/fanfold/fanfold/sdk/data/s3" // FANFOLD_DATA and patterns may begin with s3://
)

func main() {
	out := bufio.NewWriter(os.Stdout)
	if err := run(context.Background(), os.Args[1:], out); err != nil {
		log.Fatal(err)
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
}

// exports has the jobs that write files, by their commands.
var exports = map[string]*sdk.Workflow[data.Route[string], []data.File]{"words": WordFiles, "sort": SortedFiles}

func run(ctx context.Context, args []string, out io.Writer) error {
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()
	working, stop := context.WithCancel(ctx)
	defer stop()
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(TopWords, WordFiles, Lines, SortedFiles, Revenue, PageRank)
	worker.Register(pipeline...)
	go func() {
		if err := worker.Run(working); err != nil {
			log.Fatal(err)
		}
	}()
	switch {
	case len(args) == 2 && args[0] == "words":
		top, err := await(ctx, client, TopWords, data.Lines(args[1]))
		for _, row := range top {
			fmt.Fprintf(out, "%8d %s\n", row.Value, row.Key)
		}
		return err
	case len(args) == 1 && args[0] == "work":
		<-ctx.Done()
		return nil
	case len(args) == 3 && exports[args[0]] != nil:
		files, err := await(ctx, client, exports[args[0]], data.Lines(args[1]).To(args[2]))
		for _, file := range files {
			fmt.Fprintln(out, file.Path)
		}
		return err
	case len(args) == 2 && args[0] == "sort":
		lines, err := await(ctx, client, Lines, data.Lines(args[1]))
		if err != nil {
			return err
		}
		for row, err := range lines.All(ctx) {
			if err != nil {
				return err
			}
			fmt.Fprintln(out, row.Key)
		}
		return nil
	case len(args) == 3 && args[0] == "join":
		revenue, err := await(ctx, client, Revenue, data.Both(data.CSV[Customer](args[1]), data.CSV[Order](args[2])))
		if err != nil {
			return err
		}
		for row, err := range revenue.All(ctx) {
			if err != nil {
				return err
			}
			fmt.Fprintf(out, "%-20s %4d orders %10.2f\n", row.Value.Name, row.Value.Orders, row.Value.Total)
		}
		return nil
	case len(args) == 2 && args[0] == "daily":
		if err := scheduleDaily(ctx, client, args[1]); err != nil {
			return err
		}
		<-ctx.Done() // keep working
		return nil
	case len(args) == 2 && args[0] == "pagerank":
		pages, err := await(ctx, client, PageRank, data.Files(args[1]+"/**/*.go"))
		if err != nil {
			return err
		}
		return printRanks(ctx, out, pages, 10)
	}
	return fmt.Errorf("give words, sort, join, pagerank or daily and the files, or work")
}

func await[In, Out any](ctx context.Context, client *sdk.Client, w sdk.Submittable[In, Out], in In) (out Out, err error) {
	job, err := w.Submit(ctx, client, in)
	if err != nil {
		return out, err
	}
	return job.Await(ctx)
}
