package data

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/linked"
)

func init() { linked.StreamingExport = addStreamingExport }

// addStreamingExport adds the steps that export the table of a Streaming job; see package
// streamexport.
func addStreamingExport(
	name, layout string, copySlow bool, table sdk.Ref[Stored], folder, probe sdk.Ref[string],
) sdk.Ref[[]File] {
	o := newOutput[struct{}, string](Layout(layout))
	o.copySlow = copySlow
	return o.addSteps(name, table, folder, sdk.Into(probe, func(in *exportInput) *string { return &in.Probe }))
}

// checkProbe fails unless the destination has the file that the submitter has put there, if any.
func checkProbe(ctx context.Context, d export.Destination, probe string) error {
	if probe == "" {
		return nil
	}
	if found, err := store.HasFile(ctx, d.Store, probe); found || err != nil {
		return err
	}
	return fmt.Errorf("worker %s does not see the same %s as the submitter, or the submitter has given up this export",
		sdk.Info(ctx).Worker, d.Folder)
}
