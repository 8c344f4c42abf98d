package data

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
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
	f := newFuncs(each, func(ctx context.Context, key K, values iter.Seq[V], emit func(Out)) error {
		out, err := reduce(ctx, key, values)
		if err == nil {
			emit(out)
		}
		return err
	})
	return f.declare(f.newProgram(name, kindMapReduce), opts)
}

// ReduceByKey declares a [MapReduce] that merges the values of each key into one, two at a time and
// in input order. merge is also the job's combiner, so it must be associative, like a sum or a
// maximum. It gets copies, which it may modify, and is not called for a key with a single value.
// Combine and OrderValues panic on the result.
func ReduceByKey[In any, K comparable, V any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error,
	merge func(a, b V) V, opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, V] {
	if each == nil || merge == nil {
		panic("data: ReduceByKey " + name + " needs both functions")
	}
	f := newFuncs(each, func(_ context.Context, _ K, values iter.Seq[V], emit func(V)) error {
		var merged V
		first := true
		for v := range values {
			if !first { // zero is not neutral for a minimum or a product
				v = merge(merged, v)
			}
			merged = v
			first = false
		}
		if !first { // otherwise reading has failed, and so will the task
			emit(merged)
		}
		return nil
	})
	f.combine = merge
	p := f.newProgram(name, kindMapReduce)
	p.tables = new(sync.Pool)
	p.merges = true
	return f.declare(p, opts)
}

// Group declares the general form of a [MapReduce], whose rules apply: its reducer emits any number
// of rows for a key. The table has them under that key, in the order in which they were emitted.
func Group[In any, K comparable, V, Out any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error,
	reduce func(ctx context.Context, key K, values iter.Seq[V], emit func(Out)) error,
	opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, Out] {
	if each == nil || reduce == nil {
		panic("data: Group " + name + " needs both functions")
	}
	f := newFuncs(each, reduce)
	return f.declare(f.newProgram(name, kindGroup), opts)
}

// OrderValues returns a copy of a [MapReduce] or [Group] whose reducer gets the values of each key
// in ascending order of by (a secondary sort), and in input order where that is equal. O can be any
// key type. The shuffle sorts the values, so they need not fit in memory. OrderValues panics if the
// job has a combiner.
func OrderValues[In any, K comparable, V, Out any, O comparable](r *Reduction[In, K, V, Out], by func(V) O) *Reduction[In, K, V, Out] {
	p, f := *r.program, *r.funcs
	p.reject("OrderValues", kindSort, kindMap, kindJoin)
	if by == nil || p.combines() {
		panic("data: " + p.name + ": OrderValues needs a function, and a job without a combiner")
	}
	if p.first > 0 {
		panic("data: FirstN " + p.name + " already orders its values")
	}
	p.order, f.order = orderBy(by)
	return f.declare(&p, r.options)
}

// orderBy returns program.order and userFuncs.order for a function.
func orderBy[V any, O comparable](by func(V) O) (*codec.Codec, func(value *V) func() unsafe.Pointer) {
	return codec.ForKey[O]().Untyped, func(value *V) func() unsafe.Pointer {
		order := new(O)
		return func() unsafe.Pointer {
			*order = by(*value)
			return unsafe.Pointer(order)
		}
	}
}

// Sort declares a distributed sort: a [MapReduce] without a reducer. The result has every emitted
// record in key order, and records with equal keys stay in input order. The result is
// range-partitioned by sampling the input, so the mapper is also called for the sampled records.
//
// A key's field with the tag fanfold:"desc" sorts in descending order, here and in any other job.
// Sort panics for a key that would sort by the text of a marshaler, such as a big.Int.
func Sort[In any, K comparable, V any](name string,
	each func(ctx context.Context, in In, emit func(K, V)) error, opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, V] {
	if each == nil {
		panic("data: Sort " + name + " needs a function")
	}
	f := newFuncs[In, K, V, V](each, nil)
	return f.declare(f.newProgram(name, kindSort), opts)
}

// Combine returns a copy with a combiner, which merges two values of one key before they are
// written. For sums and similar aggregates this saves most of the work. combine must be
// associative, and must not change the reducer's result. It gets copies, which it may modify.
func (r *Reduction[In, K, V, Out]) Combine(combine func(a, b V) V) *Reduction[In, K, V, Out] {
	r.program.reject("Combine", kindMap, kindJoin)
	if r.program.merges {
		panic("data: ReduceByKey " + r.program.name + " already has a combiner")
	}
	if r.program.order != nil {
		panic("data: " + r.program.name + " orders its values, so it cannot have a combiner")
	}
	if r.program.kind == kindSort {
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
// splits. Reuse.Version must cover everything else that the map phase depends on.
func (r *Reduction[In, K, V, Out]) Reuse(reuse Reuse) *Reduction[In, K, V, Out] {
	p := *r.program
	p.reject("Reuse", kindMap)
	p.reuse = &reuse
	return r.funcs.declare(&p, r.options)
}

// Partitions returns a copy with n reduce tasks, from 1 to 256. Each produces one partition of the
// table and one file of [Table.Write]; empty partitions are omitted. The default is 1 for small
// data, up to 8 from 2 MiB of map output, and then one per 32 MiB, up to 64. A [Group] or a join
// has up to 256 from 1 GiB of input. The workers' declaration decides, not the submitter's.
func (r *Reduction[In, K, V, Out]) Partitions(n int) *Reduction[In, K, V, Out] {
	if n < 1 || n > maxPartitions {
		panic(fmt.Sprintf("data: %s: Partitions(%d) is not between 1 and %d", r.program.name, n, maxPartitions))
	}
	p := *r.program
	p.reject("Partitions", kindMap)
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
