// Package lossy finds Go types and values that do not survive a round trip through encoding/json.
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
func Check(t reflect.Type) error { return checker{}.run(t) }

// Certain is like [Check], but leaves the fields that may be nil to [Value]. A url.URL, for example,
// loses nothing unless it has credentials. It also trusts a type with a method for one direction only,
// because another language may be at the other end.
func Certain(t reflect.Type) error { return checker{isLenient: true}.run(t) }

type checker struct {
	isLenient bool
	seen      map[reflect.Type]bool
}

// passed has the types that were accepted, because declaring tasks delays a program's start.
var passed sync.Map

func (c checker) run(t reflect.Type) error {
	key := [2]any{t, c.isLenient}
	if _, ok := passed.Load(key); ok {
		return nil
	}
	c.seen = map[reflect.Type]bool{}
	err := c.check(t, t.String())
	if err == nil {
		passed.Store(key, nil)
	}
	return err
}

func (c checker) check(t reflect.Type, path string) error {
	if c.seen[t] {
		return nil
	}
	c.seen[t] = true
	if c.isLenient && (encodesItself(t) || decodesItself(t)) {
		return nil
	}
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
		return c.check(t.Elem(), path)
	case reflect.Slice, reflect.Array:
		return c.check(t.Elem(), path+"[]")
	case reflect.Map:
		if !validKey(t.Key()) && !c.isLenient { // the encoder reports what it cannot write
			return fmt.Errorf("%s has keys of type %v, which JSON cannot represent: use strings or integers", path, t.Key())
		}
		return c.check(t.Elem(), path+"[]")
	case reflect.Interface:
		if t.NumMethod() > 0 {
			return fmt.Errorf("%s is the interface %v, into which JSON cannot be decoded: use a concrete type", path, t)
		}
	case reflect.Struct:
		if hidesAll(t) {
			return fmt.Errorf("%s is encoded as {}, because %v exports none of its fields", path, t)
		}
		return c.checkFields(t, path)
	}
	return nil
}

func (c checker) checkFields(t reflect.Type, path string) error {
	for f := range t.Fields() {
		var err error
		switch inner := embedded(f); {
		case structfield.IsSkipped(f), c.isLenient && isNilable(f.Type):
		case inner != nil: // an embedded mutex, for example, is not data
			if !c.seen[inner] && !hidesAll(inner) {
				c.seen[inner] = true
				err = c.checkFields(inner, path)
			}
		case f.IsExported():
			err = c.check(f.Type, path+"."+f.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isNilable(t reflect.Type) bool {
	k := t.Kind()
	return k == reflect.Pointer || k == reflect.Interface || k == reflect.Slice || k == reflect.Map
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
		case HoldsData(t, f):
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
