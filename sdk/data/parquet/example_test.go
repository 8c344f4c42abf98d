package parquet_test

import (
	"context"
	"fmt"
	"iter"
	"log"
	"os"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// Count the paid and unpaid orders. Only the column "paid" is read.
func ExampleRows() {
	type Order struct{ Paid bool }
	byStatus := data.MapReduce("example.orders",
		func(_ context.Context, o Order, emit func(string, int)) error {
			emit(fmt.Sprint("paid=", o.Paid), 1)
			return nil
		},
		func(_ context.Context, _ string, orders iter.Seq[int]) (n int, _ error) {
			for range orders {
				n++
			}
			return n, nil
		})

	store, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(store)
	os.Setenv(data.AddressVariable, store)
	node, err := sdktest.Start()
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	node.StartWorker(sdk.WorkerConfig{}, byStatus)

	ctx := context.Background()
	job, err := byStatus.Submit(ctx, node.Client(), parquet.Rows[Order]("testdata/*.parquet"))
	if err != nil {
		log.Fatal(err)
	}
	table, err := job.Await(ctx)
	if err != nil {
		log.Fatal(err)
	}
	for row, err := range table.All(ctx) {
		fmt.Println(row.Key, row.Value, err)
	}
	// Output:
	// paid=false 2500 <nil>
	// paid=true 2500 <nil>
}
