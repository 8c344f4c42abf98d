package sdk

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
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
	return Field[T]{part: newPart(r.at, selectField(field))}
}

func newPart(of anchor, field selectedField) part {
	name, err := field.name()
	if err != nil {
		err = fmt.Errorf("%s: Into: %w", caller(2), err)
	}
	return part{name: name, of: of, err: err}
}

// selectedField is the struct field whose address a selector function returns.
type selectedField struct {
	owner, typ reflect.Type
	offset     uintptr
	err        error // why the selector could not be used
}

// selectField calls selector on a zero T to find out which field it selects.
//
//go:noinline
func selectField[T, F any](selector func(*T) *F) selectedField {
	zero := new(T)
	return locateField(zero, func() any { return selector(zero) })
}

func locateField(zero any, selector func() any) (f selectedField) {
	f.owner = pointee(zero)
	if f.owner.Kind() != reflect.Struct {
		f.err = fmt.Errorf("%v is not a struct", f.owner)
		return f
	}
	defer func() {
		if v := recover(); v != nil {
			f.err = fmt.Errorf("the function panics on a zero %v: %v", f.owner, v)
		}
	}()
	p := selector()
	f.typ = pointee(p)
	f.offset = reflect.ValueOf(p).Pointer() - reflect.ValueOf(zero).Pointer()
	return f
}

// name returns the field's JSON name. The field must not be in a nested struct.
func (f selectedField) name() (string, error) {
	if f.err != nil {
		return "", f.err
	}
	for _, candidate := range jsontype.Fields(f.owner) {
		if candidate.Direct && candidate.Offset == f.offset && candidate.Type == f.typ {
			return candidate.Name, nil
		}
	}
	return "", f.notEncoded()
}

// pointer returns the field's JSON pointer. The field may be in a nested struct.
func (f selectedField) pointer() (string, error) {
	if f.err != nil {
		return "", f.err
	}
	pointer, ok := pointerTo(f.owner, f.offset, f.typ)
	if !ok {
		return "", f.notEncoded()
	}
	return pointer, nil
}

func (f selectedField) notEncoded() error {
	return fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON", f.owner)
}

func pointerTo(t reflect.Type, offset uintptr, want reflect.Type) (pointer string, ok bool) {
	for _, f := range jsontype.Fields(t) {
		here := dag.Pointer(f.Name)
		switch {
		case !f.Direct:
		case f.Offset == offset && f.Type == want:
			return here, true
		case f.Type.Kind() == reflect.Struct && f.Offset <= offset && offset < f.Offset+f.Type.Size() && !jsontype.EncodesItself(f.Type):
			if rest, ok := pointerTo(f.Type, offset-f.Offset, want); ok {
				return here + rest, true
			}
		}
	}
	return "", false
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
		case errors.Is(err, errReported):
			bad = true
		case err != nil:
			b.errs = append(b.errs, err)
			bad = true
		case owner != b:
			b.fail(at, "field %s has a Ref of workflow %s", p.name, owner.name)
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

// commonBuilder returns the first live builder among the parts. Errors are reported to it.
func commonBuilder(at string, parts []part) (*builder, error) {
	err := fmt.Errorf("%s: Join has no fields", at)
	for _, p := range parts {
		if p.of.b != nil && !p.of.b.done {
			return p.of.b, nil
		}
		_, err = p.of.live(at)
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

// Pick selects a field of a struct value, which may be nested. It runs no task and copies no data.
// field returns the field's address, as in [Into]:
//
//	sdk.Pick(order, func(o *Order) *string { return &o.Customer })
func Pick[T, F any](v Ref[T], field func(*T) *F) Ref[F] {
	return Ref[F]{at: pickField(v.at, caller(1), selectField(field))}
}

func pickField(v anchor, at string, field selectedField) anchor {
	b, err := v.live(at)
	if err != nil {
		return anchor{b: v.b, err: err}
	}
	pointer, err := field.pointer()
	if err != nil {
		b.fail(at, "Pick: %v", err)
		return b.failed()
	}
	return anchor{b: b, expr: dag.Pick(v.expr, pointer)}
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
