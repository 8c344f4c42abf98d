package howto

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
)

// Sync, Row and Report are the tasks of the examples.
var (
	Sync   = sdk.NewTask("sync", func(_ context.Context, customer int) (string, error) { return "in sync", nil })
	Row    = sdk.NewTask("row", func(_ context.Context, row int) (int, error) { return row, nil })
	Report = sdk.NewTask("report", func(_ context.Context, o sdk.BatchOutcome[string]) (string, error) {
		return fmt.Sprintf("%s: %d of %d", o.Data, o.Succeeded, o.Total), nil
	})
)

func syncOnce(ctx context.Context, client *sdk.Client, customer int) (id string, err error) {
	key := fmt.Sprintf("customer-%d", customer)
	job, err := Sync.Submit(ctx, client, customer, sdk.Unique(sdk.UniqueConfig{Key: key}))
	if err != nil {
		return "", err
	}
	return job.ID(), nil // the existing job's ID, if job.Existing()
}

func importRows(ctx context.Context, client *sdk.Client, rows []int) (*sdk.BatchStatus, error) {
	b, err := client.NewBatch(ctx, sdk.BatchConfig{Name: "import", OnSuccess: sdk.Callback(Report, "monday")})
	if err != nil {
		return nil, err
	}
	if _, err := sdk.SubmitBatch(ctx, client, Row, rows, sdk.InBatch(b)); err != nil {
		return nil, err
	}
	if err := b.Close(ctx); err != nil {
		return nil, err
	}
	return b.Await(ctx)
}
