package data

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Reduction is a map-reduce workflow from a [Source] to a [Table]. Like any workflow it can be
// submitted, nested with sdk.Then and registered with a worker. It is immutable and safe for
// concurrent use.
type Reduction[In any, K comparable, V, Out any] struct {
	*sdk.Workflow[Source[In], Table[K, Out]]
	program *program
	funcs   *userFuncs[In, K, V, Out]
	options []sdk.WorkflowOption
}

// MapReduce declares a map-reduce workflow. The mapper, each, is called for every input record and
// emits key-value pairs. The reducer, reduce, is called once per key with its values in input
// order, and returns the key's value in the result. Iterating values twice is an error. If a
// damaged file cuts the iteration short, the result is discarded and recomputed.
//
// A key is a string, number, boolean or time, or a struct of those, which sorts field by field. A
// value type that has fields but exports none needs its own marshalers.
//
// Call emit only from the goroutine that runs the mapper, and only until the mapper returns. Both
// functions may run more than once for a record or key, and the mapper must be deterministic.
// Errors are retried according to opts; the default is ten attempts with a first delay of one
// second. MapReduce panics on invalid arguments, like sdk.NewWorkflow.
func MapReduce[In any, K comparable, V, Out any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error,
	reduce func(ctx context.Context, key K, values iter.Seq[V]) (Out, error),
	opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, Out] {
	if each == nil || reduce == nil {
		panic("data: MapReduce " + name + " needs both functions")
	}
	f := &userFuncs[In, K, V, Out]{each: each, reduce: reduce}
	return f.declare(f.newProgram(name), opts)
}

// Sort declares a distributed sort: a [MapReduce] without a reducer. The result has every emitted
// record in key order, and records with equal keys stay in input order. The result is
// range-partitioned by sampling the input, so the mapper is also called for the sampled records.
func Sort[In any, K comparable, V any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error, opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, V] {
	if each == nil {
		panic("data: Sort " + name + " needs a function")
	}
	f := &userFuncs[In, K, V, V]{each: each}
	return f.declare(f.newProgram(name), opts)
}

// Combine returns a copy with a combiner, which merges two values of one key before they are
// written. For sums and similar aggregates this saves most of the work. combine must be
// associative, and must not change the reducer's result.
func (r *Reduction[In, K, V, Out]) Combine(combine func(a, b V) V) *Reduction[In, K, V, Out] {
	if !r.program.reduces {
		panic("data: Sort " + r.program.name + " keeps every record, so it cannot have a combiner: use MapReduce")
	}
	p, f := *r.program, *r.funcs
	f.combine, p.tables = combine, nil
	if combine != nil {
		p.tables = new(sync.Pool)
	}
	return f.declare(&p, r.options)
}

// Reuse returns a copy that runs incrementally: it reuses the map output of earlier jobs for splits
// with the same content and code version. A job still reads all files, but maps only the changed
// splits. If the mapper depends on anything besides its input, include that in Reuse.Version.
func (r *Reduction[In, K, V, Out]) Reuse(reuse Reuse) *Reduction[In, K, V, Out] {
	p := *r.program
	p.reuse = &reuse
	return r.funcs.declare(&p, r.options)
}

// Partitions returns a copy with n reduce tasks, from 1 to 256. Each produces one partition of the
// table and one file of [Table.Write]; empty partitions are omitted. The default is 1 for small
// data, up to 8 from 2 MiB of map output, and then one per 32 MiB, up to 64. The workers'
// declaration decides, not the submitter's.
func (r *Reduction[In, K, V, Out]) Partitions(n int) *Reduction[In, K, V, Out] {
	if n < 1 || n > maxPartitions {
		panic(fmt.Sprintf("data: %s: Partitions(%d) is not between 1 and %d", r.program.name, n, maxPartitions))
	}
	p := *r.program
	p.partitions = n
	return r.funcs.declare(&p, r.options)
}

// MapWith returns a copy whose "map" step has options of sdk.Each, such as RunAll and MaxParallel.
// The step's items are the input splits. With Tolerate or Need, the table is built from the splits
// that succeeded.
func (r *Reduction[In, K, V, Out]) MapWith(opts ...sdk.EachOption) *Reduction[In, K, V, Out] {
	p := *r.program
	p.mapping = slices.Concat(p.mapping, opts)
	return r.funcs.declare(&p, r.options)
}

// withRetry prepends the default retry policy, so that the user's options override it.
func withRetry(opts []sdk.WorkflowOption) []sdk.WorkflowOption {
	return append([]sdk.WorkflowOption{sdk.Retry(sdk.RetryPolicy{MaxAttempts: 10, First: time.Second, CrashLimit: 10})}, opts...)
}

// program is a MapReduce with its types erased. Its methods are the workflow's tasks.
//
// Go compiles a generic function again in every package that instantiates it, so only the loops
// over records are generic; see userFuncs. Functions marked go:noinline would otherwise be copied,
// with the generic code that they use, into each caller.
type program struct {
	name                  string
	input                 reflect.Type // of the mapper's records
	keys, values, results *untypedCodec
	loops                 recordLoops
	reduces               bool     // false for a Sort and for a streaming job
	stream                streamer // if set, it replaces loops

	// tables pools the combiner's *combineTable[V], so that a table that has grown serves the next
	// split. It is nil if there is no combiner.
	tables     *sync.Pool
	reuse      *Reuse // nil if there is no cache
	partitions int    // 0 chooses by the size of the map output
	mapping    []sdk.EachOption
}

func (p *program) combines() bool { return p.tables != nil }

// recordLoops is the code of a program that depends on its types. It is called a few times for
// each task, never for each record.
type recordLoops interface {
	// collect connects m to the mapper, and the mapper to a new collector.
	collect(p *program, m *mapping, d spill.Partitioner) mapOutput
	// collectKeys connects m to the mapper, and appends each emitted key to keys, encoded.
	collectKeys(p *program, m *mapping, keys *[][]byte)
	// reducer returns a function that reduces a merger's current bucket. It is for one task.
	reducer(ctx context.Context, p *program) func(*spill.Merger, *spill.Writer) error
}

// userFuncs holds the user's functions, and implements recordLoops with them.
type userFuncs[In any, K comparable, V, Out any] struct {
	each    func(ctx context.Context, in In, emit func(K, V)) error
	reduce  func(ctx context.Context, key K, values iter.Seq[V]) (Out, error) // nil for a Sort
	combine func(a, b V) V                                                    // may be nil
}

func (f *userFuncs[In, K, V, Out]) newProgram(name string) *program {
	return &program{
		name:    name,
		input:   reflect.TypeFor[In](),
		keys:    keyCodec[K]().untyped,
		values:  valueCodec[V]().untyped,
		results: valueCodec[Out]().untyped,
		reduces: f.reduce != nil,
	}
}

// declare builds the workflow that runs p with f. It takes ownership of p.
func (f *userFuncs[In, K, V, Out]) declare(p *program, opts []sdk.WorkflowOption) *Reduction[In, K, V, Out] {
	p.loops = f
	plan := sdk.NewTask(p.name+".plan", func(ctx context.Context, in Source[In]) ([]split, error) {
		return p.plan(ctx, sourceSpec(in))
	}).WithChore(Sweeping)
	mapAndReduce := p.declareMapAndReduce()
	finish := sdk.NewTask(p.name+".finish", func(ctx context.Context, made []reduceOutput) (Table[K, Out], error) {
		t, err := p.finish(ctx, made)
		return Table[K, Out]{t}, err
	})
	workflow := sdk.NewWorkflow(p.name, func(in sdk.Ref[Source[In]]) sdk.Ref[Table[K, Out]] {
		splits := sdk.Then(in, plan, sdk.StepName("plan"))
		return sdk.Then(mapAndReduce(splits), finish, sdk.StepName("finish"))
	}, withRetry(opts)...)
	return &Reduction[In, K, V, Out]{Workflow: workflow, program: p, funcs: f, options: opts}
}

// declareMapAndReduce declares the tasks whose types are the same for every MapReduce, and returns
// a function that adds them to a workflow.
//
//go:noinline
func (p *program) declareMapAndReduce() func(sdk.Ref[[]split]) sdk.Ref[[]reduceOutput] {
	each := sdk.NewTask(p.name+".map", p.mapSplit)
	shuffle := sdk.NewTask(p.name+".shuffle", p.shuffle)
	reduce := sdk.NewTask(p.name+".reduce", p.reducePartition)
	return func(splits sdk.Ref[[]split]) sdk.Ref[[]reduceOutput] {
		runs := sdk.Each(splits, each, append([]sdk.EachOption{sdk.StepName("map")}, p.mapping...)...)
		partitions := sdk.Then(runs, shuffle, sdk.StepName("shuffle"))
		return sdk.Each(partitions, reduce, sdk.StepName("reduce"))
	}
}
