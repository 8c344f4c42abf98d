package data

import (
	"context"
	"reflect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
)

// Write exports the table to a directory or to s3://bucket/prefix, as one file per partition:
// part-00000.csv and so on. Each file is in key order, and the files of a [Sort] are in order too.
// An empty table produces one file without rows. [Reduction.Written] does the same on the workers.
//
// The files replace the data set in the destination, and _SUCCESS appears last. A [Source] gets the
// old rows, the new rows or an error, never a mixture. Write first stores all files out of sight, and
// waits for other exports to the destination. Until then, an error or the end of ctx changes nothing.
// Once it has begun to publish, it finishes even if ctx ends.
//
// Write fails if the destination has parts of another format or program, or in directories by columns,
// and if it would replace rows with none; see [AllowEmpty]. The files outlive the job.
func (t Table[K, V]) Write(ctx context.Context, folder string, layout Layout, opts ...WriteOption) ([]File, error) {
	return newOutput[K, V](layout).writeAll(ctx, t.Stored, folder, opts)
}

// WriteOption is an option of [Table.Write] and [Table.WriteRows].
type WriteOption interface{ applyTo(*exportRequest) }

type allowEmpty struct{}

func (allowEmpty) applyTo(r *exportRequest) { r.EmptyAllowed = true }

// AllowEmpty lets a table without rows replace an export that has some.
func AllowEmpty() WriteOption { return allowEmpty{} }

// Route is a [Source] with an output directory.
type Route[In any] struct {
	From Source[In] `json:"from"`
	To   string     `json:"to"`
	// EmptyAllowed is set by [Route.AllowEmpty].
	EmptyAllowed bool `json:"empty_allowed,omitempty" fanfold:"shapeless"`
}

// To returns the input for a workflow from [Reduction.Written]. folder is s3://bucket/prefix, or a
// directory that is resolved relative to the submitter's working directory and that all workers can
// reach under the same path.
func (s Source[In]) To(folder string) Route[In] { return Route[In]{From: s, To: absolute(folder)} }

// AllowEmpty returns a copy with which a job without rows may delete the old rows.
func (r Route[In]) AllowEmpty() Route[In] {
	r.EmptyAllowed = true
	return r
}

// Written declares a workflow that runs the MapReduce and exports the result like [Table.Write],
// with one task per partition. Its name is the MapReduce's name plus the layout, such as words.csv.
// It panics on invalid arguments, like sdk.NewWorkflow.
func (r *Reduction[In, K, V, Out]) Written(layout Layout) *sdk.Workflow[Route[In], []File] {
	return routed[In](r.steps(), "."+string(layout), newOutput[K, Out](layout))
}

// routed declares a workflow that replaces a whole destination without directories.
func routed[In any](job jobSteps, suffix string, o *output) *sdk.Workflow[Route[In], []File] {
	job.must(o.layout.Check())
	name := job.name + suffix
	return sdk.NewWorkflow(name, func(in sdk.Ref[Route[In]]) sdk.Ref[[]File] {
		return o.addRouted(name, job, recast[routeSpec](in))
	}, job.exportOptions(o.formerTasks(name, false))...)
}

// routeSpec is a Route or Replacement without its type parameter.
type routeSpec struct {
	From         sourceSpec `json:"from"`
	To           string     `json:"to"`
	EmptyAllowed bool       `json:"empty_allowed"`
	Values       []string   `json:"values"`
	All          bool       `json:"all"`
}

// addRouted adds the steps of a job and of its export.
//
//go:noinline
func (o *output) addRouted(name string, job jobSteps, in sdk.Ref[routeSpec]) sdk.Ref[[]File] {
	first, last := job.add(sdk.Pick(in, func(r *routeSpec) *sourceSpec { return &r.From }))
	folder := sdk.Pick(in, func(r *routeSpec) *string { return &r.To })
	isAllowed := sdk.Pick(in, func(r *routeSpec) *bool { return &r.EmptyAllowed })
	fields := []sdk.Field[exportRequest]{
		sdk.Into(last, func(r *exportRequest) *Stored { return &r.Table }),
		sdk.Into(folder, func(r *exportRequest) *string { return &r.Folder }),
		sdk.Into(isAllowed, func(r *exportRequest) *bool { return &r.EmptyAllowed }),
	}
	if o.directories != nil {
		values := sdk.Pick(in, func(r *routeSpec) *[]string { return &r.Values })
		isAll := sdk.Pick(in, func(r *routeSpec) *bool { return &r.All })
		fields = append(fields,
			sdk.Into(values, func(r *exportRequest) *[]string { return &r.Values }),
			sdk.Into(isAll, func(r *exportRequest) *bool { return &r.All }))
	}
	if !job.isChain {
		return o.addSteps(name, sdk.Join(fields...))
	}
	fields = append(fields, sdk.Into(first, func(r *exportRequest) *Stored { return &r.Origin }))
	// As a workflow of its own, the export has the last job's options without passing them to the others.
	build := func(in sdk.Ref[exportRequest]) sdk.Ref[[]File] { return o.addSteps(name, in) }
	return sdk.Then(sdk.Join(fields...), sdk.NewWorkflow("export", build, withRetry(job.options)...))
}

// output exports a table to files. Its methods are the tasks of addSteps.
type output struct {
	layout       export.Layout
	row          reflect.Type // Row[K, V], or Row[NoKey, V] if plain is set
	keys, values *codec.Codec
	plain        bool            // the keys are not written
	directories  *export.Columns // nil if all files are in the destination itself
}

func newOutput[K comparable, V any](layout Layout) *output {
	return &output{
		layout: export.Layout(layout),
		row:    reflect.TypeFor[Row[K, V]](),
		keys:   codec.ForKey[K]().Untyped,
		values: codec.ForValue[V]().Untyped,
	}
}
