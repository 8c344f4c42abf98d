package data

import (
	"context"
	"fmt"
	"iter"

	"github.com/fanfold/fanfold/sdk"
)

// FirstN declares a top-N job: its table has the first n values of each key, in ascending order of
// by, and in input order where that is equal. O can be any key type. For the largest values, order
// by a struct whose field has the tag fanfold:"desc".
//
// Each map task keeps only n values for a key, so this is much faster than [OrderValues] if keys
// have many more, and slower if most have fewer. FirstN panics if n is less than 1, and Combine and
// OrderValues panic on its result. The other rules are those of [MapReduce].
func FirstN[In any, K comparable, V any, O comparable](name string, n int,
	each func(ctx context.Context, in In, emit func(K, V)) error,
	by func(V) O, opts ...sdk.WorkflowOption,
) *Reduction[In, K, V, V] {
	if each == nil || by == nil {
		panic("data: FirstN " + name + " needs both functions")
	}
	if n < 1 {
		panic(fmt.Sprintf("data: FirstN %s needs an n of at least 1, not %d", name, n))
	}
	f := newFuncs(each, func(_ context.Context, _ K, values iter.Seq[V], emit func(V)) error {
		left := n
		for v := range values {
			emit(v)
			if left--; left == 0 {
				break
			}
		}
		return nil
	})
	p := f.newProgram(name, kindGroup)
	p.first = n
	p.order, f.order = orderBy(by)
	return f.declare(p, opts)
}
