// Package lossy finds Go types whose values do not survive a round trip through encoding/json.
package lossy

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Check reports why values of t lose their data in JSON, or cannot be decoded from it. It returns
// nil if it finds no reason. A struct with some exported fields passes: its unexported ones may be
// deliberate, and [Unexported] lists them.
func Check(t reflect.Type) error {
	if _, ok := passed.Load(t); ok {
		return nil
	}
	err := check(t, t.String(), map[reflect.Type]bool{})
	if err == nil {
		passed.Store(t, nil)
	}
	return err
}

// passed has the types that Check has accepted, because declaring tasks delays a program's start.
var passed sync.Map

func check(t reflect.Type, path string, seen map[reflect.Type]bool) error {
	if seen[t] {
		return nil
	}
	seen[t] = true
	if decodes := has[json.Unmarshaler](t) || has[encoding.TextUnmarshaler](t); decodes {
		if has[json.Marshaler](t) || has[encoding.TextMarshaler](t) {
			return nil
		}
	} else if has[json.Marshaler](t) || has[encoding.TextMarshaler](t) {
		if t.Kind() == reflect.Struct && hidesAll(t) {
			return fmt.Errorf("%s can be encoded but not decoded: %v has no UnmarshalJSON method and exports no field", path, t)
		}
		return nil
	}
	switch t.Kind() {
	case reflect.Pointer:
		return check(t.Elem(), path, seen)
	case reflect.Slice, reflect.Array:
		return check(t.Elem(), path+"[]", seen)
	case reflect.Map:
		if !validKey(t.Key()) {
			return fmt.Errorf("%s has keys of type %v, which JSON cannot represent: use strings or integers", path, t.Key())
		}
		return check(t.Elem(), path+"[]", seen)
	case reflect.Interface:
		if t.NumMethod() > 0 {
			return fmt.Errorf("%s is the interface %v, into which JSON cannot be decoded: use a concrete type", path, t)
		}
	case reflect.Struct:
		if hidesAll(t) {
			return fmt.Errorf("%s is encoded as {}, because %v exports none of its fields", path, t)
		}
		return checkFields(t, path, seen)
	}
	return nil
}

func checkFields(t reflect.Type, path string, seen map[reflect.Type]bool) error {
	for f := range t.Fields() {
		var err error
		switch inner := embedded(f); {
		case structfield.IsSkipped(f):
		case inner != nil: // an embedded mutex, for example, is not data
			if !seen[inner] && !hidesAll(inner) {
				seen[inner] = true
				err = checkFields(inner, path, seen)
			}
		case f.IsExported():
			err = check(f.Type, path+"."+f.Name, seen)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// hidesAll reports whether a struct has unexported data and no field that JSON would carry.
func hidesAll(t reflect.Type) bool {
	exported, hidden := countFields(t, map[reflect.Type]bool{})
	return exported == 0 && hidden > 0
}

func countFields(t reflect.Type, seen map[reflect.Type]bool) (exported, hidden int) {
	if seen[t] {
		return 0, 0
	}
	seen[t] = true
	for f := range t.Fields() {
		switch inner := embedded(f); {
		case structfield.IsSkipped(f), f.Name == "_":
		case inner != nil:
			e, h := countFields(inner, seen)
			exported, hidden = exported+e, hidden+h
		case f.IsExported():
			exported++
		case f.Type.Size() > 0:
			hidden++
		}
	}
	return exported, hidden
}

// embedded returns the struct whose fields JSON promotes in place of f, or nil.
func embedded(f reflect.StructField) reflect.Type {
	if field := structfield.Of(f); field.Promotes() {
		return field.Struct()
	}
	return nil
}

func validKey(t reflect.Type) bool {
	k := t.Kind()
	return k == reflect.String || (k >= reflect.Int && k <= reflect.Uintptr) || has[encoding.TextMarshaler](t)
}

// has reports whether a concrete type, or a pointer to it, implements the interface I.
func has[I any](t reflect.Type) bool {
	return t.Kind() != reflect.Interface && reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}
