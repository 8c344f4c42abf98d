package sdk

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/dag"
)

// Pair is the result of [Zip].
type Pair[A, B any] struct {
	First  A `json:"first"`
	Second B `json:"second"`
}

// Zip is a fan-in of two values. It runs no task and copies no data.
func Zip[A, B any](a Ref[A], b Ref[B]) Ref[Pair[A, B]] {
	return ref[Pair[A, B]](object(caller(1), []part{{name: "first", of: a.at}, {name: "second", of: b.at}}))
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
	return ref[T](object(caller(1), parts))
}

// Into assigns a value to a field of T. field returns the address of that field in its argument,
// which lets the compiler check the name and type:
//
//	sdk.Into(words, func(r *Report) *Counts { return &r.Words })
func Into[T, F any](r Ref[F], field func(*T) *F) Field[T] {
	name, err := fieldName(field)
	if err != nil {
		err = fmt.Errorf("%s: Into: %w", caller(1), err)
	}
	return Field[T]{part: part{name: name, of: r.at, err: err}}
}

// fieldName returns the JSON name of the field that is selected.
func fieldName[T, F any](field func(*T) *F) (name string, err error) {
	offset, err := offsetOf(field)
	if err != nil {
		return "", err
	}
	for _, f := range jsonFields(reflect.TypeFor[T]()) {
		if f.direct && f.offset == offset && f.typ == reflect.TypeFor[F]() {
			return f.name, nil
		}
	}
	return "", fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON", reflect.TypeFor[T]())
}

// fieldPointer returns the JSON pointer of the selected field, which may be in a nested struct.
func fieldPointer[T, F any](field func(*T) *F) (pointer string, err error) {
	offset, err := offsetOf(field)
	if err != nil {
		return "", err
	}
	pointer, ok := pointerTo(reflect.TypeFor[T](), offset, reflect.TypeFor[F]())
	if !ok {
		return "", fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON", reflect.TypeFor[T]())
	}
	return pointer, nil
}

func pointerTo(t reflect.Type, offset uintptr, want reflect.Type) (pointer string, ok bool) {
	for _, f := range jsonFields(t) {
		here := dag.Pointer(f.name)
		switch {
		case !f.direct:
		case f.offset == offset && f.typ == want:
			return here, true
		case f.typ.Kind() == reflect.Struct && f.offset <= offset && offset < f.offset+f.typ.Size() &&
			!implements(f.typ, jsonMarshaler) && !implements(f.typ, textMarshaler):
			if rest, ok := pointerTo(f.typ, offset-f.offset, want); ok {
				return here + rest, true
			}
		}
	}
	return "", false
}

// selectField calls field on a zero T to find out which field it selects.
func offsetOf[T, F any](field func(*T) *F) (offset uintptr, err error) {
	t := reflect.TypeFor[T]()
	if t.Kind() != reflect.Struct {
		return 0, fmt.Errorf("%v is not a struct", t)
	}
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("the function panics on a zero %v: %v", t, v)
		}
	}()
	var zero T
	p := field(&zero)
	return reflect.ValueOf(p).Pointer() - reflect.ValueOf(&zero).Pointer(), nil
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
	where := caller(1)
	b, err := at.anchor().live(where)
	if err != nil {
		return ref[T](anchor{b: at.anchor().b, err: err})
	}
	data, err := encoder[T]()(v)
	if err != nil {
		b.fail(where, "Const: %v", err)
		return ref[T](b.failed())
	}
	return ref[T](anchor{b: b, expr: dag.Expr{Op: dag.OpConst, Value: data}})
}
