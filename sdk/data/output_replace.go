package data

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
)

// Replacement is a [Route] that states which directory of its destination a job replaces.
type Replacement[In any] struct {
	From Source[In] `json:"from"`
	To   string     `json:"to"`
	// Values is set by [Route.Replacing].
	Values []string `json:"values"`
	// EmptyAllowed is set by [Replacement.AllowEmpty].
	EmptyAllowed bool `json:"empty_allowed"`
	// All is set by [Route.ReplacingAll].
	All bool `json:"all,omitempty" fanfold:"shapeless"`
}

// Replacing returns the input for a workflow from [Reduction.ReplacedRows]. value is that of the
// first directory column, as text without escapes: "2024-03-01" for a time, "7" for a number. inner
// has values of the next columns, to replace only a subdirectory. The job fails if one is empty.
func (r Route[In]) Replacing(value string, inner ...string) Replacement[In] {
	values := append([]string{value}, inner...)
	return Replacement[In]{From: r.From, To: r.To, Values: values, EmptyAllowed: r.EmptyAllowed}
}

// ReplacingAll is like [Route.Replacing], but the job replaces all directories of the destination. It
// also deletes the rows of those for which it has none.
func (r Route[In]) ReplacingAll() Replacement[In] {
	return Replacement[In]{From: r.From, To: r.To, All: true, EmptyAllowed: r.EmptyAllowed}
}

// AllowEmpty returns a copy with which a job without rows deletes the directory's old rows.
func (r Replacement[In]) AllowEmpty() Replacement[In] {
	r.EmptyAllowed = true
	return r
}

// ReplacedRows declares a workflow that runs the MapReduce, and writes its values into Hive-style
// directories by some columns, as in day=2024-03-01/region=north/part-00000.csv. Each job states
// with [Route.Replacing] or [Route.ReplacingAll] which directory it replaces. All parts below that
// directory are replaced or deleted, and no others.
//
// The job fails before it changes the output if a row belongs elsewhere, or if it would replace rows
// with none. Jobs whose directories overlap take turns.
//
// The workflow's name includes the arguments, as in sales.replace.rows.csv.by-day. ReplacedRows
// panics on invalid arguments, like sdk.NewWorkflow.
func (r *Reduction[In, K, V, Out]) ReplacedRows(layout Layout, by ...string) *sdk.Workflow[Replacement[In], []File] {
	return replacing[In](r.steps(), newOutput[K, Out](layout), by)
}

func replacing[In any](job jobSteps, o *output, by []string) *sdk.Workflow[Replacement[In], []File] {
	name, opts := o.declareReplacing(job, by)
	return sdk.NewWorkflow(name, func(in sdk.Ref[Replacement[In]]) sdk.Ref[[]File] {
		return o.addRouted(name, job, recast[routeSpec](in))
	}, opts...)
}

// declareReplacing gives o its directory columns, and returns the name and options of its workflow.
//
//go:noinline
func (o *output) declareReplacing(job jobSteps, by []string) (string, []sdk.WorkflowOption) {
	if len(by) == 0 {
		job.must(errors.New("ReplacedRows needs a directory column"))
	}
	job.must(cmp.Or(o.layout.Check(), o.dropKeys(by)))
	suffix := rowsSuffix(o.layout, by)
	name := job.name + ".replace" + suffix
	return name, job.exportOptions(append(o.formerTasks(name, false), o.formerTasks(job.name+suffix, true)...))
}

// statedDirectory returns the directory below which the export replaces all parts.
func (o *output) statedDirectory(r exportRequest) (string, error) {
	if o.directories == nil || (r.All && len(r.Values) == 0) {
		return "", nil
	}
	dir, err := o.directories.StatedDirectory(r.Values)
	if r.All {
		err = errors.New("a job cannot state both values and all directories")
	}
	if err != nil {
		return "", sdk.Permanent(fmt.Errorf("invalid arguments of Replacing: %w", err))
	}
	return dir, nil
}
