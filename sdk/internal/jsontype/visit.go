package jsontype

import (
	"encoding/json"
	"reflect"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Visit calls found for each T that is part of a value's JSON. It does not look inside interfaces
// and types with their own marshalers.
func Visit[T any](value any, found func(T)) {
	if value != nil {
		w := walker{reflect.TypeFor[T](), func(v any) { found(v.(T)) }, map[reflect.Type]bool{}, map[uintptr]bool{}}
		w.walk(reflect.ValueOf(value))
	}
}

type walker struct {
	wanted  reflect.Type
	found   func(any)
	reaches map[reflect.Type]bool // true while a type is examined, so it errs on that side
	open    map[uintptr]bool      // the references being followed, which end a cycle
}

func isEncoded(f reflect.StructField) bool {
	return (f.IsExported() || f.Anonymous) && !structfield.IsSkipped(f)
}

func (w *walker) mayContain(t reflect.Type) (may bool) {
	if known, ok := w.reaches[t]; ok {
		return known
	}
	w.reaches[t] = true
	switch kind := t.Kind(); {
	case t == w.wanted:
		may = true
	case reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()):
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		may = w.mayContain(t.Elem())
	case kind == reflect.Struct:
		for f := range t.Fields() {
			may = may || (isEncoded(f) && w.mayContain(f.Type))
		}
	}
	w.reaches[t] = may
	return may
}

func (w *walker) walk(v reflect.Value) {
	if !v.IsValid() || !w.mayContain(v.Type()) {
		return
	}
	kind := v.Kind()
	if kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map {
		if w.open[v.Pointer()] {
			return
		}
		w.open[v.Pointer()] = true
		defer delete(w.open, v.Pointer())
	}
	switch {
	case v.Type() == w.wanted:
		if v.CanInterface() {
			w.found(v.Interface())
		}
	case kind == reflect.Pointer:
		w.walk(v.Elem())
	case kind == reflect.Struct:
		for f, field := range v.Fields() {
			if isEncoded(f) {
				w.walk(field)
			}
		}
	default:
		for _, item := range v.Seq2() {
			w.walk(item)
		}
	}
}
