package data

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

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
	kind                  kind
	input                 reflect.Type // of the mapper's records
	keys, values, results *codec.Codec
	loops                 recordLoops
	order                 *codec.Codec // set by OrderValues and FirstN
	first                 int          // the n of FirstN, or 0
	merges                bool         // set by ReduceByKey, whose combiner must stay its reducer
	stream                streamer     // if set, it replaces loops

	// tables pools the combiner's *combine.Table[V], so that a table that has grown serves the next
	// split. It is nil if there is no combiner.
	tables     *sync.Pool
	reuse      *Reuse // nil if there is no cache
	partitions int    // 0 chooses by the size of the map output
	mapping    []sdk.EachOption
}

// kind names the function that has declared a program.
type kind string

const (
	kindMapReduce kind = "MapReduce"
	kindGroup     kind = "Group"
	kindJoin      kind = "Join"
	kindSort      kind = "Sort"
	kindMap       kind = "Map"
	kindStreaming kind = "Streaming"
)

func (p *program) combines() bool { return p.tables != nil }
func (p *program) reduces() bool {
	return p.kind == kindMapReduce || p.kind == kindGroup || p.kind == kindJoin
}

// reject panics if the program is of a kind to which a setting does not apply.
func (p *program) reject(setting string, kinds ...kind) {
	if slices.Contains(kinds, p.kind) {
		panic(fmt.Sprintf("data: %s does not apply to the %s %s", setting, p.kind, p.name))
	}
}

// checkKeys panics if the job would sort or join by something else than the values of its keys.
//
//go:noinline
func (p *program) checkKeys() {
	var err error
	switch {
	case p.kind == kindSort:
		err = p.keys.CheckOrder()
	case p.kind == kindJoin:
		err = p.keys.CheckMatching()
	case p.order != nil:
		err = p.order.CheckOrder()
	}
	if err != nil {
		panic(fmt.Sprintf("data: %s: %v", p.name, err))
	}
}

// runKeys returns a codec with the schema of the keys in runs, which include the order of values.
func (p *program) runKeys() *codec.Codec {
	if p.order == nil {
		return p.keys
	}
	schema := p.keys.TypeName() + " by " + p.order.TypeName()
	// A run for a smaller n lacks rows. Neither the cache nor a reducer takes one of another schema.
	if p.first > 0 {
		schema += fmt.Sprint(" first ", p.first)
	}
	return &codec.Codec{Type: p.keys.Type, Schema: schema, Err: cmp.Or(p.keys.Err, p.order.Err)}
}

// recordLoops is the code of a program that depends on its types. It is called a few times for
// each task, never for each record.
type recordLoops interface {
	// collect connects m to the mapper, and the mapper to a new collector.
	collect(p *program, m *mapping, d spill.Partitioner) mapOutput
	// forward connects m to the mapper, and passes pointers to each emitted key and value to emit.
	forward(m *mapping, emit func(key, value unsafe.Pointer) error)
	// reducer returns a function that reduces a merger's current bucket. It is for one task, and
	// keeps largest up to date.
	reducer(ctx context.Context, p *program, largest *largestKey) func(*spill.Merger, *spill.Writer) error
}

// userFuncs holds the user's functions, and implements recordLoops with them.
type userFuncs[In any, K comparable, V, Out any] struct {
	// mapper returns a loop that calls the mapper with emit. failed points to the first error of emit.
	mapper func(m *mapping, emit func(K, V), failed *error) recordLoop
	// reduce returns the reducer of one task. A job without one does not call it.
	reduce  func() reduceFunc[K, V, Out]
	combine func(a, b V) V // may be nil
	// order returns a function that computes the order of what value then holds. It may be nil.
	order func(value *V) func() unsafe.Pointer
}

type reduceFunc[K, V, Out any] = func(ctx context.Context, key K, values iter.Seq[V], emit func(Out)) error

func newFuncs[In any, K comparable, V, Out any](each func(context.Context, In, func(K, V)) error, reduce reduceFunc[K, V, Out]) *userFuncs[In, K, V, Out] {
	return &userFuncs[In, K, V, Out]{
		mapper: func(m *mapping, emit func(K, V), failed *error) recordLoop { return newLoop(m, each, emit, failed) },
		reduce: func() reduceFunc[K, V, Out] { return reduce },
	}
}

func (f *userFuncs[In, K, V, Out]) newProgram(name string, kind kind) *program {
	return &program{
		name:    name,
		kind:    kind,
		input:   reflect.TypeFor[In](),
		keys:    codec.ForKey[K]().Untyped,
		values:  codec.ForValue[V]().Untyped,
		results: codec.ForValue[Out]().Untyped,
	}
}

// declare builds the workflow that runs p with f. It takes ownership of p.
func (f *userFuncs[In, K, V, Out]) declare(p *program, opts []sdk.WorkflowOption) *Reduction[In, K, V, Out] {
	p.loops = f
	p.checkKeys()
	workflow := sdk.NewWorkflow(p.name, func(in sdk.Ref[Source[In]]) sdk.Ref[Table[K, Out]] {
		return recast[Table[K, Out]](p.addSteps(recast[sourceSpec](in)))
	}, append(withRetry(opts), p.formerGate())...)
	return &Reduction[In, K, V, Out]{Workflow: workflow, program: p, funcs: f, options: opts}
}

// recast gives a Ref another type with the same JSON. The type takes no space in a Ref.
func recast[To, From any](r sdk.Ref[From]) sdk.Ref[To] { return *(*sdk.Ref[To])(unsafe.Pointer(&r)) }

//go:noinline
func (p *program) addSteps(in sdk.Ref[sourceSpec]) sdk.Ref[Stored] {
	plan, planning := ownTask(p.name+".plan", p.prepare).WithChore(Sweeping), []sdk.StepOption{sdk.StepName("plan")}
	if p.stream == nil {
		planning = append(planning, sdk.After(p.addScans(in, plan)))
	}
	splits := sdk.Then(recast[planInput](in), plan, planning...)
	mapping := append([]sdk.EachOption{sdk.StepName("map")}, p.mapping...)
	if p.kind == kindMap { // its tasks have their own names, since a deploy may turn a Sort into a Map
		parts := sdk.Each(splits, ownTask(p.name+".rows", p.mapSplit), mapping...)
		return sdk.Then(parts, ownTask(p.name+".collect", p.collectParts), sdk.StepName("finish"))
	}
	runs := sdk.Each(splits, ownTask(p.name+".map", p.mapSplit), mapping...)
	partitions := sdk.Then(runs, ownTask(p.name+".shuffle", p.shuffle), sdk.StepName("shuffle"))
	parts := sdk.Each(partitions, ownTask(p.name+".reduce", p.reducePartition), sdk.StepName("reduce"))
	return sdk.Then(parts, ownTask(p.name+".finish", p.finish), sdk.StepName("finish"))
}
