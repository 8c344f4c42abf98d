package lossy

import (
	"encoding"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Value reports the first part of v that JSON would lose: an unexported field that is not zero, or
// a value in an interface that has methods. Caches are no loss. They are the fields that [HoldsData]
// leaves out, and the unexported fields of a struct with a sync.Once.
//
// Precondition: v has been encoded, so it has no cycle.
func Value(v any) error { return walk(reflect.ValueOf(v), 0) }

// maxDepth ends a cycle that the encoder has not seen, because it leads through a shadowed field.
const maxDepth = 1000

func walk(v reflect.Value, depth int) error {
	if !v.IsValid() || depth > maxDepth {
		return nil
	}
	plan := planOf(v.Type())
	if !plan.mayLose {
		return nil
	}
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() && v.NumMethod() > 0 {
			return fmt.Errorf("a value is in the interface %v, into which JSON cannot be decoded: use a concrete type",
				v.Type())
		}
		return walk(v.Elem(), depth+1)
	case reflect.Pointer:
		return walk(v.Elem(), depth+1)
	case reflect.Struct:
		return plan.walkStruct(v, depth)
	}
	for _, item := range v.Seq2() {
		if err := walk(item, depth+1); err != nil {
			return err
		}
	}
	return nil
}

// plan says where the values of a type can lose data. Most types cannot, and cost one lookup.
type plan struct {
	mayLose bool
	hidden  []int // fields of a struct that must be zero
	encoded []int // its fields that JSON has
}

func (p *plan) walkStruct(v reflect.Value, depth int) error {
	for _, i := range p.hidden {
		if !v.Field(i).IsZero() {
			return fmt.Errorf(`JSON encoding loses the unexported field %v.%s: export it, or tag it json:"-"`,
				v.Type(), v.Type().Field(i).Name)
		}
	}
	for _, i := range p.encoded {
		if err := walk(v.Field(i), depth+1); err != nil {
			return err
		}
	}
	return nil
}

var plans sync.Map // reflect.Type to *plan

func planOf(t reflect.Type) *plan {
	if known, ok := plans.Load(t); ok {
		return known.(*plan)
	}
	p := &plan{mayLose: mayLose(t, map[reflect.Type]bool{})}
	if t.Kind() == reflect.Struct {
		p.hidden, p.encoded = sortFields(t)
	}
	plans.Store(t, p)
	return p
}

func mayLose(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || encodesItself(t) || isLock(t) {
		return false
	}
	seen[t] = true
	if decodesItself(t) { // its method may derive the private fields, and choose the types of interfaces
		return t.Kind() == reflect.Struct && hidesAll(t)
	}
	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return mayLose(t.Elem(), seen)
	case reflect.Struct:
		hidden, encoded := sortFields(t)
		for _, i := range encoded {
			if mayLose(t.Field(i).Type, seen) {
				return true
			}
		}
		return len(hidden) > 0
	}
	return false
}

// sortFields returns the indexes of a struct's fields whose data JSON omits, and of those that it has.
func sortFields(t reflect.Type) (hidden, encoded []int) {
	isLazy := false
	for i := range t.NumField() {
		f := t.Field(i)
		isLazy = isLazy || f.Type == reflect.TypeFor[sync.Once]()
		switch {
		case structfield.IsSkipped(f):
		case f.IsExported() || (f.Anonymous && structfield.Of(f).Struct() != nil):
			encoded = append(encoded, i)
		case HoldsData(t, f):
			hidden = append(hidden, i)
		}
	}
	if isLazy {
		return nil, encoded
	}
	return hidden, encoded
}

func encodesItself(t reflect.Type) bool {
	return has[json.Marshaler](t) || has[jsonv2.MarshalerTo](t) ||
		has[encoding.TextMarshaler](t) || has[encoding.TextAppender](t)
}

func decodesItself(t reflect.Type) bool {
	return has[json.Unmarshaler](t) || has[jsonv2.UnmarshalerFrom](t) || has[encoding.TextUnmarshaler](t)
}
