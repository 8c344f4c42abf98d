package sdk

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/selector"
)

// Pair is the result of [Zip].
type Pair[A, B any] struct {
	First  A `json:"first"`
	Second B `json:"second"`
}

// Zip is a fan-in of two values. It runs no task and copies no data.
func Zip[A, B any](a Ref[A], b Ref[B]) Ref[Pair[A, B]] {
	return Ref[Pair[A, B]]{at: zip(caller(1), a.at, b.at)}
}

//go:noinline
func zip(at string, a, b anchor) anchor {
	return object(at, []part{{name: "first", of: a}, {name: "second", of: b}})
}

// Field assigns one value of a [Join] to a field of the struct T.
type Field[T any] struct {
	_    [0]func(T)
	part part
}

// part is a Field without its type.
type part struct {
	name string
	of   anchor
	err  error
}

// Join is a fan-in: it combines the results of parallel steps into a struct. Fields of T that no
// [Into] names keep their zero values. It runs no task and copies no data.
func Join[T any](fields ...Field[T]) Ref[T] {
	parts := make([]part, len(fields))
	for i, f := range fields {
		parts[i] = f.part
	}
	return Ref[T]{at: object(caller(1), parts)}
}

// Into assigns a value to a field of T. field returns the address of that field in its argument,
// which lets the compiler check the name and type:
//
//	sdk.Into(words, func(r *Report) *Counts { return &r.Words })
func Into[T, F any](r Ref[F], field func(*T) *F) Field[T] {
	return Field[T]{part: newPart(r.at, selectorOf(field))}
}

func newPart(of anchor, field selector.Func) part {
	at := caller(2)
	f, err := resolveField(field, false, at)
	if err == nil && len(f.Names) > 1 {
		err = fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON, and is not nested", field.Owner)
	}
	if err != nil {
		return part{of: of, err: fmt.Errorf("%s: Into: %w", at, err)}
	}
	if f.Path[0].Quoted {
		of.expr = as(of.expr, &dag.As{Kind: dag.KindQuoted})
	}
	return part{name: f.Names[0], of: of}
}

//go:noinline
func selectorOf[T, F any](field func(*T) *F) selector.Func {
	return selector.Func{Owner: pointee((*T)(nil)), Call: func(owner any) any { return field(owner.(*T)) }}
}

// resolveField is selector.Func.Resolve, with a warning if the result is in doubt.
func resolveField(field selector.Func, encoded bool, at string) (selector.Field, error) {
	f, err := field.Resolve(encoded)
	if err == nil && f.Doubt != nil {
		warnOnce(slog.Default(), at, "fanfold: the cluster may not find a selected field: return it from a task instead", "at", at, "error", f.Doubt)
	}
	return f, err
}

// object builds a JSON object from parts.
func object(at string, parts []part) anchor {
	b, err := commonBuilder(at, parts)
	if b == nil {
		return anchor{err: err}
	}
	bad := len(parts) == 0
	seen := map[string]bool{}
	e := dag.Expr{Op: dag.OpObject}
	for _, p := range parts {
		owner, err := p.of.live(at)
		switch {
		case p.err != nil:
			b.errs = append(b.errs, p.err)
			bad = true
		case err != nil:
			b.report(err)
			bad = true
		case owner != b:
			b.fail(at, "field %s has a Ref of workflow %s: %s", p.name, owner.name, passAsInput)
			bad = true
		case seen[p.name]:
			b.fail(at, "field %s is given twice", p.name)
			bad = true
		}
		seen[p.name] = true
		e.Fields = append(e.Fields, dag.Field{Name: p.name, Of: p.of.expr})
	}
	if bad {
		return b.failed()
	}
	return anchor{b: b, expr: e}
}

// commonBuilder returns the innermost live builder among the parts. Errors are reported to it: if
// there are several, a nested workflow has captured a Ref of the enclosing one.
func commonBuilder(at string, parts []part) (b *builder, err error) {
	err = fmt.Errorf("%s: Join has no fields", at)
	for _, p := range parts {
		if p.of.b == nil || p.of.b.done {
			_, err = p.of.live(at)
		} else if b == nil || p.of.b.serial > b.serial {
			b = p.of.b
		}
	}
	if b != nil {
		return b, nil
	}
	return nil, err
}

// Const returns a constant: a value that is known when the workflow is built, such as a list of
// inputs. at may be any Ref of the workflow, and does not become a dependency.
func Const[T any](at Anchor, v T) Ref[T] {
	return Ref[T]{at: constant(at, caller(1), (*T)(nil), v)}
}

func constant(near Anchor, at string, typ, v any) anchor {
	b, err := near.anchor().live(at)
	if err != nil {
		return anchor{b: near.anchor().b, err: err}
	}
	data, err := jsontype.Marshal(pointee(typ), v)
	if err != nil {
		b.fail(at, "Const: %v", err)
		return b.failed()
	}
	return anchor{b: b, expr: dag.Expr{Op: dag.OpConst, Value: data}}
}

// Pick selects a field of a struct value. It runs no task and copies no data. field returns the
// field's address, as in [Into]:
//
//	sdk.Pick(order, func(o *Order) *string { return &o.Customer })
//
// The field may be nested, also behind pointers. Its value is what a task would decode: names match
// as in encoding/json, and a field that is missing, or behind a nil pointer, is zero.
//
// field runs only while the workflow is built, on sample values, so it cannot compute anything. A
// function that is seen to assign to the field, or to choose between fields, is a build error.
func Pick[T, F any](v Ref[T], field func(*T) *F) Ref[F] {
	return Ref[F]{at: pickField(v.at, caller(1), selectorOf(field))}
}

func pickField(v anchor, at string, field selector.Func) anchor {
	b, err := v.live(at)
	if err != nil {
		return anchor{b: v.b, err: err}
	}
	f, err := resolveField(field, mayBeEncoded(&v.expr), at)
	if err != nil {
		b.fail(at, "Pick: %v", err)
		return b.failed()
	}
	picked := dag.Pick(v.expr, dag.Pointer(f.Names...))
	picked.As = &dag.As{Path: f.Path}
	return anchor{b: b, expr: picked}
}

// Chunk splits a list into lists of n items; the last may be shorter. It runs no task and copies no
// data.
func Chunk[T any](in Ref[[]T], n int) Ref[[][]T] {
	return Ref[[][]T]{at: chunk(in.at, caller(1), (*[]T)(nil), n)}
}

func chunk(in anchor, at string, list any, n int) anchor {
	if b, err := in.live(at); err == nil && (n < 1 || n > 1<<20) {
		b.fail(at, "Chunk: %d items is not between 1 and 1,048,576", n)
		return b.failed()
	}
	return listExpr(in, at, checkList(pointee(list)), dag.Expr{Op: dag.OpChunk, N: uint32(n)})
}

// Flatten concatenates a list of lists. It runs no task and copies no data.
func Flatten[T any](in Ref[[][]T]) Ref[[]T] {
	return Ref[[]T]{at: flatten(in.at, caller(1), (*[][]T)(nil))}
}

func flatten(in anchor, at string, lists any) anchor {
	t := pointee(lists)
	return listExpr(in, at, errors.Join(checkList(t), checkList(t.Elem())), dag.Expr{Op: dag.OpFlatten})
}

func listExpr(in anchor, at string, check error, e dag.Expr) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if check != nil {
		b.failAll(at, []error{check})
		return b.failed()
	}
	e.Of = &in.expr
	return anchor{b: b, expr: e}
}
