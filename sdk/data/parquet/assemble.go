package parquet

import (
	"fmt"
	"reflect"
	"slices"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// decoder consumes one value of a node from its cursors and stores it through the pointer, which
// must point to a zero value of the type that the decoder was compiled for.
type decoder func(to unsafe.Pointer)

var anyType = reflect.TypeFor[any]()

func mismatch(n *node, t reflect.Type) error {
	return fmt.Errorf("column %s (%s) cannot be read into %v", n.path, n.kind, t)
}

// compile returns the decoder of a node that may be null.
func (r *reader) compile(n *node, t reflect.Type, tag tag) (decoder, error) {
	first := len(r.cursors)
	onNull := r.onNull(n, t, tag)
	if n.kind == kindNull {
		skip := r.skipper(n)
		if onNull == nil {
			return skip, nil
		}
		return func(to unsafe.Pointer) {
			onNull()
			skip(to)
		}, nil
	}
	decode, err := r.compilePresent(n, t, tag)
	if err != nil && n.optional && !n.nested() {
		r.cursors = r.cursors[:first]
		return r.nullsOr(n, err, onNull), nil
	}
	if err != nil {
		return nil, err
	}
	if n.optional {
		decode = orNull(decode, n.def, r.cursorsSince(first), onNull)
	}
	if !n.nested() {
		decode = r.cursors[first].shortcut(t, decode)
	}
	return decode, nil
}

// onNull returns the function that rejects a null, or nil if a field can hold one.
func (r *reader) onNull(n *node, t reflect.Type, tag tag) func() {
	missing := format.Missing(t)
	if tag.optional || missing == nil {
		return nil
	}
	return func() { r.reject(n, missing) }
}

// nullsOr returns a decoder that fails at a leaf's first value. Writers give a column of nulls an
// arbitrary type, and need not record that it has only nulls.
func (r *reader) nullsOr(leaf *node, mismatch error, onNull func()) decoder {
	return orNull(func(unsafe.Pointer) { panic(failure{mismatch}) }, leaf.def, []*cursor{r.newCursor(leaf)}, onNull)
}

// orNull returns a decoder that skips a value whose definition level is below def. onNull may be nil.
func orNull(present decoder, def byte, cursors []*cursor, onNull func()) decoder {
	lead := cursors[0]
	return func(to unsafe.Pointer) {
		if lead.def() >= def {
			present(to)
			return
		}
		if onNull != nil {
			onNull()
		}
		for _, c := range cursors {
			c.skip()
		}
	}
}

func (r *reader) cursorsSince(first int) []*cursor { return slices.Clone(r.cursors[first:]) }

func (r *reader) newCursor(leaf *node) *cursor {
	c := &cursor{leaf: leaf}
	r.cursors = append(r.cursors, c)
	return c
}

// skipper returns a decoder that discards one value of a node. It reads only the node's first
// column.
func (r *reader) skipper(n *node) decoder {
	leaf := n
	for leaf.nested() {
		leaf = leaf.children[0]
	}
	c := r.newCursor(leaf)
	return func(unsafe.Pointer) {
		for c.skip(); leaf.rep > n.rep && c.continues(n.rep+1); {
			c.skip()
		}
	}
}

// compilePresent returns the decoder of a node that is not null.
func (r *reader) compilePresent(n *node, t reflect.Type, tag tag) (decoder, error) {
	stringKeys := t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
	switch {
	case n.kind == kindVariant || n.kind == kindInvalid:
		return nil, fmt.Errorf("column %s has an unsupported type: %s", n.path, n.kind)
	case t.Kind() == reflect.Pointer:
		elem := t.Elem()
		decode, err := r.compilePresent(n, elem, tag)
		return func(to unsafe.Pointer) {
			p := reflect.New(elem).UnsafePointer()
			decode(p)
			*(*unsafe.Pointer)(to) = p
		}, err
	case t.Kind() == reflect.Interface && t.NumMethod() == 0:
		natural := naturalTypes[n.kind]
		decode, err := r.compilePresent(n, natural, tag)
		return func(to unsafe.Pointer) {
			v := reflect.New(natural)
			decode(v.UnsafePointer())
			*(*any)(to) = v.Elem().Interface()
		}, err
	case isInteger(t) && tag.Scaled() && (n.kind == kindFloat || n.kind == kindString):
		return nil, fmt.Errorf("%w, whose decimal tag scales only decimals: use a float64 or a string", mismatch(n, t))
	case !n.nested():
		if decode := (converter{r, n, r.newCursor(n), tag}).to(t); decode != nil {
			return decode, nil
		}
	case n.kind == kindStruct && t.Kind() == reflect.Struct:
		return r.compileStruct(n, t)
	case n.kind == kindStruct && stringKeys:
		return r.compileColumns(n, t)
	case n.kind == kindMap && t.Kind() == reflect.Map:
		return r.compileMap(n, t, tag)
	case n.kind != kindStruct && (t.Kind() == reflect.Slice || t.Kind() == reflect.Array):
		return r.compileList(n, t, tag)
	}
	return nil, mismatch(n, t)
}

// elements returns a function that iterates over one list value. It calls its argument once per
// element, and that call must consume that element.
func (r *reader) elements(list *node, first int) func(each func()) {
	cursors := r.cursorsSince(first)
	lead := cursors[0]
	return func(each func()) {
		if lead.def() <= list.def {
			for _, c := range cursors {
				c.skip()
			}
			return
		}
		for each(); lead.continues(list.rep + 1); {
			each()
		}
	}
}

func (r *reader) compileList(n *node, t reflect.Type, tag tag) (decoder, error) {
	first := len(r.cursors)
	tag.optional = false // omitempty is about the list, not its elements
	decode, err := r.compile(n.children[0], t.Elem(), tag)
	if err != nil {
		return nil, err
	}
	elements, sliceType := r.elements(n, first), t
	if t.Kind() == reflect.Array {
		sliceType = reflect.SliceOf(t.Elem())
	}
	var list reflect.Value
	add := func() {
		i := list.Len()
		list.Grow(1)
		list.SetLen(i + 1)
		decode(list.Index(i).Addr().UnsafePointer())
	}
	empty := reflect.MakeSlice(sliceType, 0, 0)
	if t.Kind() == reflect.Slice {
		return func(to unsafe.Pointer) {
			list = reflect.NewAt(t, to).Elem()
			list.Set(empty)
			elements(add)
		}, nil
	}
	return func(to unsafe.Pointer) {
		list = reflect.New(sliceType).Elem()
		elements(add)
		if list.Len() != t.Len() {
			r.reject(n, fmt.Errorf("a list of %d elements does not fit into %v", list.Len(), t))
		}
		reflect.Copy(reflect.NewAt(t, to).Elem(), list)
	}, nil
}

func (r *reader) compileMap(n *node, t reflect.Type, field tag) (decoder, error) {
	inner := tag{name: field.name} // its options do not apply
	first, pair := len(r.cursors), n.children[0].children
	if t.Key().Kind() == reflect.Interface && (pair[0].nested() || pair[0].kind == kindBinary) {
		return nil, mismatch(n, t) // a slice or map cannot be a key
	}
	decodeKey, err := r.compile(pair[0], t.Key(), inner)
	if err != nil {
		return nil, err
	}
	decodeValue, err := r.compile(pair[1], t.Elem(), inner)
	if err != nil {
		return nil, err
	}
	elements, key, value := r.elements(n, first), reflect.New(t.Key()), reflect.New(t.Elem())
	var m reflect.Value
	add := func() {
		key.Elem().SetZero()
		value.Elem().SetZero()
		decodeKey(key.UnsafePointer())
		decodeValue(value.UnsafePointer())
		m.SetMapIndex(key.Elem(), value.Elem())
	}
	return func(to unsafe.Pointer) {
		m = reflect.MakeMap(t)
		elements(add)
		reflect.NewAt(t, to).Elem().Set(m)
	}, nil
}
