package data

import (
	"cmp"
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Replacement is a [Route] that states which directory of its destination a job replaces.
type Replacement[In any] struct {
	From Source[In] `json:"from"`
	To   string     `json:"to"`
	// Values is set by [Route.Replacing].
	Values []string `json:"values"`
	// EmptyAllowed is set by [Replacement.AllowEmpty].
	EmptyAllowed bool `json:"empty_allowed"`
}

// Replacing returns the input for a workflow from [Reduction.ReplacedRows]. value is that of the
// first directory column, as text without escapes: "2024-03-01" for a time, "7" for a number. inner
// has values of the next columns, to replace only a subdirectory. The job fails if one is empty.
func (r Route[In]) Replacing(value string, inner ...string) Replacement[In] {
	return Replacement[In]{From: r.From, To: r.To, Values: append([]string{value}, inner...)}
}

// AllowEmpty returns a copy with which a job without rows deletes the directory's old rows.
func (r Replacement[In]) AllowEmpty() Replacement[In] {
	r.EmptyAllowed = true
	return r
}

// ReplacedRows declares a workflow that runs the MapReduce, and writes its values into Hive-style
// directories by some columns, as in day=2024-03-01/region=north/part-00000.csv. Each job states
// with [Route.Replacing] which directory it replaces. All parts of this layout below that directory
// are replaced or deleted, and no others.
//
// The job fails before it changes the output if a row belongs elsewhere, or if it would replace rows
// with none. Jobs whose directories overlap take turns.
//
// The workflow's name includes the arguments, as in sales.replace.rows.csv.by-day. ReplacedRows
// panics on invalid arguments, like sdk.NewWorkflow.
func (r *Reduction[In, K, V, Out]) ReplacedRows(layout Layout, by ...string) *sdk.Workflow[Replacement[In], []File] {
	if len(by) == 0 {
		panic("data: " + r.Name() + ": ReplacedRows needs a directory column")
	}
	o := newOutput[K, Out](layout)
	o.stated = true
	o.copySlow = hasCopySlow(r.Graph())
	if err := cmp.Or(o.layout.Check(), o.dropKeys(by)); err != nil {
		panic("data: " + r.Name() + ": " + err.Error())
	}
	// Its tasks have names of their own, because a worker of release 0.6 would ignore the statement.
	name := r.Name() + ".replace" + rowsSuffix(layout, by)
	return sdk.NewWorkflow(name, func(in sdk.Ref[Replacement[In]]) sdk.Ref[[]File] {
		folder := sdk.Pick(in, func(r *Replacement[In]) *string { return &r.To })
		values := sdk.Pick(in, func(r *Replacement[In]) *[]string { return &r.Values })
		empty := sdk.Pick(in, func(r *Replacement[In]) *bool { return &r.EmptyAllowed })
		table := sdk.Then(sdk.Pick(in, func(r *Replacement[In]) *Source[In] { return &r.From }), r.Workflow)
		return o.addDirectorySteps(name, recast[Stored](table), folder,
			sdk.Into(values, func(in *exportInput) *[]string { return &in.Values }),
			sdk.Into(empty, func(in *exportInput) *bool { return &in.EmptyAllowed }))
	}, withRetry(r.options)...)
}

// statedDirectory returns the directory that the export replaces, or "" if its rows decide that.
func (o *output) statedDirectory(in exportInput) (string, error) {
	if !o.stated {
		return "", nil
	}
	dir, err := o.directories.StatedDirectory(in.Values)
	if err != nil {
		return "", sdk.Permanent(fmt.Errorf("invalid arguments of Replacing: %w", err))
	}
	return dir, nil
}

// beginReplacing takes the turn at a stated directory, if the export may delete what is there.
func (o *output) beginReplacing(ctx context.Context, d export.Destination, in exportInput, dir string) error {
	scope := o.layout.Below(dir)
	err := d.Claim.Take(ctx, scope, func() error {
		old, err := d.Contents(ctx, scope)
		if err != nil {
			return err
		}
		empties := in.Table.Rows == 0 && len(old.Parts) > 0
		if empties && !in.EmptyAllowed {
			return sdk.Permanent(fmt.Errorf("the job has no rows, and would delete those in %s: "+
				"check its input, or use AllowEmpty", store.PathIn(d.Folder, dir)))
		}
		if err := in.Table.checkOutput(ctx, d, o.layout.Beside(old.Parts...).Dirs...); err != nil {
			return err
		}
		return o.admit(ctx, d, scope)
	})
	if err != nil {
		return err
	}
	old, err := d.Contents(ctx, scope)
	if err != nil {
		return err
	}
	if in.Table.Rows == 0 { // the last step has no file that could carry a notice
		d.NoticeForeign(ctx, old)
		if err := d.NoticeLateRequests(ctx, scope); err != nil {
			return err
		}
	}
	if d.Stages() {
		return nil
	}
	// No task that writes would mark a directory that only loses its rows.
	return d.Mark(ctx, old.Parts...)
}
