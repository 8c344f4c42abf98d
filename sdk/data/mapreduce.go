package data

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Reduction is a MapReduce: a workflow from a Source to a Table. So Submit, Await, Then and a worker's Register take it. It
// is immutable and safe for concurrent use.
type Reduction[In any, K cmp.Ordered, V, Out any] struct {
	*sdk.Workflow[Source[In], Table[K, Out]]
	program *program[In, K, V, Out]
	options []sdk.WorkflowOption
}

// MapReduce declares one. each gets every record of the input and emits keys with values; reduce gets each key once, with all
// its values, in the order of the input, and returns what the table has for it. values can be gone over once; where it breaks
// off because a file is damaged, the result is thrown away and made again.
//
// emit is for the goroutine that each runs in, until each returns. Both functions may run more than once for a record or key,
// and each must emit the same for the same record. Their errors are retried by the policy in opts, by default ten attempts, the
// first a second later. Mistakes panic as in sdk.NewWorkflow.
func MapReduce[In any, K cmp.Ordered, V, Out any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error,
	reduce func(ctx context.Context, key K, values iter.Seq[V]) (Out, error),
	opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, Out] {
	if each == nil || reduce == nil {
		panic("data: MapReduce " + name + " needs both functions")
	}
	p := newProgram[In, K, V, Out](name)
	p.each, p.reduce = each, reduce
	return p.declare(opts)
}

// Sort declares a MapReduce without a reducer: the table has every record that each emits, in key order, those of equal keys
// in the order of the input. Its parts follow each other: their bounds are chosen by a sample of the records, for which each
// is called too.
func Sort[In any, K cmp.Ordered, V any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error, opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, V] {
	if each == nil {
		panic("data: Sort " + name + " needs a function")
	}
	p := newProgram[In, K, V, V](name)
	p.each = each
	return p.declare(opts)
}

// Combine is the MapReduce with a function that makes one value of two of the same key, before anything is written: for sums
// and the like it saves most of the work. It must be associative, and reduce must give the same for what it makes.
func (r *Reduction[In, K, V, Out]) Combine(combine func(a, b V) V) *Reduction[In, K, V, Out] {
	if r.program.reduce == nil {
		panic("data: Sort " + r.program.name + " keeps every record, so it combines none: use MapReduce")
	}
	p := *r.program
	p.combine, p.tables = combine, new(sync.Pool)
	return p.declare(r.options)
}

// Reuse is the MapReduce that does not map again what an earlier job has mapped: a part of the input with the same content, mapped by
// the same version of the code. So a job over files of which few have changed reads all of them, and maps the few. What the code
// takes from elsewhere than its input is not known here: give it a part in the version.
func (r *Reduction[In, K, V, Out]) Reuse(reuse Reuse) *Reduction[In, K, V, Out] {
	p := *r.program
	p.reuse = &reuse
	return p.declare(r.options)
}

// Partitions is the MapReduce with n reduce tasks, from 1 to 256, each of which makes one part of the table, and so one file of Write; a part without
// rows is left out. By default there is one for small data, up to 8 from 2 MiB of mapped data on, and one for each 32 MiB, up to 64. The number of the
// workers' declaration counts.
func (r *Reduction[In, K, V, Out]) Partitions(n int) *Reduction[In, K, V, Out] {
	if n < 1 || n > partitionsMax {
		panic(fmt.Sprintf("data: %s: Partitions(%d) is not between 1 and %d", r.program.name, n, partitionsMax))
	}
	p := *r.program
	p.partitions = n
	return p.declare(r.options)
}

// MapWith is the MapReduce whose step "map" has the options of an sdk.Each, such as RunAll and MaxParallel. Its items are the splits of the input:
// with Tolerate or Need, the table is made of those that have succeeded.
func (r *Reduction[In, K, V, Out]) MapWith(opts ...sdk.EachOption) *Reduction[In, K, V, Out] {
	p := *r.program
	p.mapping = slices.Concat(p.mapping, opts)
	return p.declare(r.options)
}

// withRetry puts the default before a user's options.
func withRetry(opts []sdk.WorkflowOption) []sdk.WorkflowOption {
	return append([]sdk.WorkflowOption{sdk.Retry(sdk.RetryPolicy{MaxAttempts: 10, First: time.Second, CrashLimit: 10})}, opts...)
}

func (p *program[In, K, V, Out]) declare(opts []sdk.WorkflowOption) *Reduction[In, K, V, Out] {
	plan := sdk.NewTask(p.name+".plan", p.plan).WithChore(Sweeping)
	each := sdk.NewTask(p.name+".map", p.mapSplit)
	shuffle := sdk.NewTask(p.name+".shuffle", p.share)
	reduce := sdk.NewTask(p.name+".reduce", p.reduceShare)
	finish := sdk.NewTask(p.name+".finish", p.finish)
	return &Reduction[In, K, V, Out]{program: p, options: opts, Workflow: sdk.NewWorkflow(p.name,
		func(in sdk.Ref[Source[In]]) sdk.Ref[Table[K, Out]] {
			splits := sdk.Then(in, plan, sdk.StepName("plan"))
			runs := sdk.Each(splits, each, append([]sdk.EachOption{sdk.StepName("map")}, p.mapping...)...)
			shares := sdk.Then(runs, shuffle, sdk.StepName("shuffle"))
			parts := sdk.Each(shares, reduce, sdk.StepName("reduce"))
			return sdk.Then(parts, finish, sdk.StepName("finish"))
		}, withRetry(opts)...)}
}
