package data

import (
	"context"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// streamingExport has the functions for package exportjob, which finds them through [Pipeline].
type streamingExport struct{}

type exportHandle = private.Static[streamingExport]

// RemoveSuccess implements exportjob.RemoveSuccess.
func (streamingExport) RemoveSuccess(ctx context.Context, folder string) error {
	owner, done := claim.OfProcess()
	defer done()
	o := &output{layout: export.AsLines, process: &owner}
	d, err := o.open(ctx, folder, "", "")
	if err != nil {
		return err
	}
	return d.RemoveSuccess(ctx, o.layout.Beside(""))
}

// AddSteps adds the steps that export the table of a Streaming job.
func (streamingExport) AddSteps(
	name, layout string, copySlow bool,
	table sdk.Ref[Stored], folder, probe sdk.Ref[string], earlier sdk.Ref[[]string],
) sdk.Ref[[]File] {
	o := newOutput[struct{}, string](Layout(layout))
	o.copySlow = copySlow
	return o.addSteps(name, table, folder,
		sdk.Into(probe, func(in *exportInput) *string { return &in.Probe }),
		sdk.Into(earlier, func(in *exportInput) *[]string { return &in.Earlier }))
}

// supersede deletes the probes of earlier exports, once this one has the turn. Those that have not
// had theirs would replace its rows with older ones, and their submitters may be long gone.
func supersede(ctx context.Context, d export.Destination, in exportInput) error {
	// A later export may have done the same while this one was taking the turn.
	if err := checkProbe(ctx, d, in.Probe); err != nil {
		return errors.Join(err, d.Claim.Release(ctx))
	}
	return store.Concurrently(len(in.Earlier), func(i int) error { return d.Store.Remove(ctx, in.Earlier[i]) })
}

// checkProbe fails unless the destination has the file that the submitter has put there, if any.
func checkProbe(ctx context.Context, d export.Destination, probe string) error {
	if probe == "" {
		return nil
	}
	if found, err := store.HasFile(ctx, d.Store, probe); found || err != nil {
		return err
	}
	return fmt.Errorf("worker %s does not see the same %s as the submitter, or a later export has replaced this one",
		sdk.Info(ctx).Worker, d.Folder)
}
