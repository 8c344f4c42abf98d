package data

import (
	"context"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// streamingExport has the functions for package exportjob, which finds them through [Pipeline].
type streamingExport struct{}

type exportHandle = private.Static[streamingExport]

// Discard implements exportjob.Discard.
func (streamingExport) Discard(ctx context.Context, folder, job string) {
	o := &output{layout: export.AsLines}
	if d, err := o.open(ctx, claim.Owner{ID: claim.OfJob(job, claim.LastStep).ID}, folder, "", ""); err == nil {
		d.Discard(ctx, o.layout.Below(""))
	}
}

// Workflow declares the export of a Streaming job's table. In must have the JSON of an exportRequest.
func (streamingExport) Workflow[In any](name string, layout Layout, opts []sdk.WorkflowOption,
) *sdk.Workflow[In, []File] {
	o := newOutput[struct{}, string](layout)
	build := func(in sdk.Ref[In]) sdk.Ref[[]File] { return o.addSteps(name, recast[exportRequest](in)) }
	return sdk.NewWorkflow(name, build, append(slices.Clip(opts), withFormerTasks(o.formerTasks(name, false)...))...)
}

// supersede deletes the probes of earlier exports, once this one has the turn. Those that have not
// had theirs would replace its rows with older ones, and their submitters may be long gone.
func supersede(ctx context.Context, d export.Destination, r exportRequest) error {
	// A later export may have done the same while this one was taking the turn.
	if err := checkProbe(ctx, d, r.Probe); err != nil {
		return err
	}
	return store.Concurrently(len(r.Earlier), func(i int) error { return d.Store.Remove(ctx, r.Earlier[i]) })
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
