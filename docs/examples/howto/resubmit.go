package howto

import (
	"context"
	"errors"

	"github.com/fanfold/fanfold/sdk"
)

// submitRows submits rows in their order, and repeats those whose outcome is unknown.
func submitRows(ctx context.Context, client *sdk.Client, rows []int) error {
	ordered := sdk.Unique(sdk.UniqueConfig{Key: "ledger", OnConflict: sdk.Wait})
	jobs, err := sdk.SubmitBatch(ctx, client, Row, rows, ordered)
	unknown, ok := errors.AsType[*sdk.OutcomeUnknownError](err)
	if !ok {
		return err
	}
	ctx = context.WithoutCancel(ctx) // it has probably expired; each call now gives up after 30 s
	for i, id := range unknown.JobIDs {
		if jobs[i] != nil {
			continue
		}
		if _, err := Row.Submit(ctx, client, rows[i], ordered, sdk.JobID(id)); err != nil {
			return errors.Join(unknown, err) // a later try needs the same IDs
		}
	}
	return nil
}
