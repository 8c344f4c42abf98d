package data

import (
	"context"
	"errors"
	"iter"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Join declares an inner join of the two sources of [Both], in one shuffle. left and right are their
// mappers, which choose the key, and may filter and project. match is called for each pair of a
// left and a right value with equal keys, and must not modify them. Its rows are stored as by
// [Group]. As in SQL, a null key matches nothing: a nil pointer or a type like sql.NullInt64, also as
// a field of the key.
//
// No key has to fit in memory: its right values are streamed, and its left values spill to a
// temporary file. Put the side with fewer values for each key on the left.
func Join[A, B any, K comparable, L, R, Out any](name string,
	left func(ctx context.Context, in A, emit func(K, L)) error,
	right func(ctx context.Context, in B, emit func(K, R)) error,
	match func(ctx context.Context, key K, left L, right R, emit func(Out)) error,
	opts ...sdk.WorkflowOption,
) *Reduction[Either[A, B], K, Either[L, R], Out] {
	var j joiner[K, L, R, Out]
	if match != nil {
		j.match = func(ctx context.Context, key K, l *L, r *R, emit func(Out)) error {
			return match(ctx, key, *l, *r, emit)
		}
	}
	return declareJoin(name, left, right, j, opts)
}

// OuterJoin declares a full outer join. It is like [Join], but also calls match for each value
// without a partner, with nil for the other side. For a left outer join, emit nothing if left is
// nil. The pointers are valid until match returns.
func OuterJoin[A, B any, K comparable, L, R, Out any](name string,
	left func(ctx context.Context, in A, emit func(K, L)) error,
	right func(ctx context.Context, in B, emit func(K, R)) error,
	match func(ctx context.Context, key K, left *L, right *R, emit func(Out)) error,
	opts ...sdk.WorkflowOption,
) *Reduction[Either[A, B], K, Either[L, R], Out] {
	return declareJoin(name, left, right, joiner[K, L, R, Out]{match: match, outer: true}, opts)
}

func declareJoin[A, B any, K comparable, L, R, Out any](name string,
	left func(context.Context, A, func(K, L)) error, right func(context.Context, B, func(K, R)) error,
	j joiner[K, L, R, Out], opts []sdk.WorkflowOption,
) *Reduction[Either[A, B], K, Either[L, R], Out] {
	if left == nil || right == nil || j.match == nil {
		panic("data: Join " + name + " needs three functions")
	}
	j.codec = codec.ForValue[L]().Untyped
	j.isNull = fieldloss.NullTest(reflect.TypeFor[K]())
	f := &userFuncs[Either[A, B], K, Either[L, R], Out]{
		mapper: func(m *mapping, emit func(K, Either[L, R]), failed *error) recordLoop {
			l, r := new(L), new(R) // emit copies them
			return bySide(
				newLoop(m, left, func(k K, v L) { *l = v; emit(k, Either[L, R]{A: l}) }, failed),
				newLoop(m, right, func(k K, v R) { *r = v; emit(k, Either[L, R]{B: r}) }, failed))
		},
		reduce: func() reduceFunc[K, Either[L, R], Out] {
			own := j
			own.yield = own.add
			return own.reduce
		},
	}
	return f.declare(f.newProgram(name, kindJoin), opts)
}

func bySide(loops ...recordLoop) recordLoop {
	return func(ctx context.Context, from *reader, path int) error {
		if path < 1 {
			return sdk.Permanent(errors.New("the input of a join must come from data.Both"))
		}
		side, inner := cutSide(path)
		return loops[side-1](ctx, from, inner)
	}
}

// joiner is the reducer of a join. A key's left values come first, because values keep their input
// order, and the plan puts the left inputs first.
type joiner[K, L, R, Out any] struct {
	match func(ctx context.Context, key K, left *L, right *R, emit func(Out)) error
	outer bool
	codec *codec.Codec            // of L
	yield func(Either[L, R]) bool // add; the body of a loop would be allocated for each key
	// isNull is nil if K cannot be null.
	isNull func(key reflect.Value) bool

	ctx      context.Context
	key      K
	null     bool // the key matches nothing
	emit     func(Out)
	lefts    spill.List
	sawRight bool
	err      error

	left    L
	encoded []byte
	pairs   int
}

func (j *joiner[K, L, R, Out]) reduce(ctx context.Context, key K, values iter.Seq[Either[L, R]], emit func(Out)) error {
	j.ctx, j.key, j.emit, j.sawRight = ctx, key, emit, false
	defer j.lefts.Clear()
	j.null = j.isNull != nil && j.isNull(reflect.ValueOf(&j.key).Elem())
	values(j.yield)
	if j.err == nil && j.outer && !j.sawRight {
		return j.pair(nil)
	}
	return j.err
}

func (j *joiner[K, L, R, Out]) add(v Either[L, R]) (more bool) {
	switch {
	case v.A != nil && j.sawRight, v.A == nil && v.B == nil:
		j.err = sdk.Permanent(errors.New("the join was planned or mapped by other code: submit the job again"))
	case j.null && j.outer:
		j.err = j.match(j.ctx, j.key, v.A, v.B, j.emit)
	case j.null:
		return false
	case v.A != nil:
		if j.encoded, j.err = j.codec.Append(j.encoded[:0], unsafe.Pointer(v.A)); j.err == nil {
			j.err = j.lefts.Add(j.encoded)
		}
	case !j.lefts.Empty():
		j.sawRight, j.err = true, j.pair(v.B)
	case j.outer:
		j.sawRight, j.err = true, j.match(j.ctx, j.key, nil, v.B, j.emit)
	default:
		return false
	}
	return j.err == nil
}

// pair matches every left value with right.
func (j *joiner[K, L, R, Out]) pair(right *R) error {
	return j.lefts.Each(func(left []byte) error {
		if j.pairs++; j.pairs%checkInterval == 0 && j.ctx.Err() != nil {
			return context.Cause(j.ctx)
		}
		if err := j.codec.Read(left, unsafe.Pointer(&j.left)); err != nil {
			return err
		}
		return j.match(j.ctx, j.key, &j.left, right, j.emit)
	})
}
