package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Words counts words.
var Words = data.ReduceByKey("words",
	func(_ context.Context, line string, emit func(string, int)) error {
		for w := range strings.FieldsSeq(line) {
			emit(w, 1)
		}
		return nil
	},
	func(a, b int) int { return a + b })

// printCounts runs Words over a directory and prints the counts in key order.
func printCounts(ctx context.Context, client *sdk.Client, dir string, out io.Writer) error {
	job, err := Words.Submit(ctx, client, data.Lines(dir))
	if err != nil {
		return err
	}
	table, err := job.Await(ctx)
	if err != nil {
		return err
	}
	for row, err := range table.All(ctx) {
		if err != nil {
			return err
		}
		fmt.Fprintln(out, row.Key, row.Value)
	}
	return nil
}

// WordFiles writes the counts to a directory or bucket.
var WordFiles = Words.Written(data.AsCSV)

var topTen = sdk.NewTask("top-ten", func(ctx context.Context, counts data.Table[string, int]) ([]data.Row[string, int], error) {
	return counts.Top(ctx, 10, cmp.Compare)
})

// TopWords returns the ten most frequent words.
var TopWords = sdk.NewWorkflow("top-words", func(text sdk.Ref[data.Source[string]]) sdk.Ref[[]data.Row[string, int]] {
	return sdk.Then(sdk.Then(text, Words), topTen)
})
