package fieldpath

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Scalar describes a type whose values a condition tests.
func Scalar(t reflect.Type) *dag.As {
	a := &dag.As{Kind: dag.KindScalar, Zero: Zero(t)}
	switch kind := t.Kind(); {
	case hasMethods(t) || t == reflect.TypeFor[json.Number]():
	case kind == reflect.Int:
		a.Kind = "int64" // the same on every platform
	case kind == reflect.Uint || kind == reflect.Uintptr:
		a.Kind = "uint64"
	case (kind >= reflect.Bool && kind <= reflect.Uint64) || kind == reflect.String:
		a.Kind = kind.String()
	}
	return a
}

// Zero returns the JSON of a type's zero value, or nil unless that is a string, number or bool.
func Zero(t reflect.Type) dag.Raw {
	if doc := marshal(reflect.Zero(t).Interface()); isScalar(doc) && doc[0] != 'n' {
		return doc
	}
	return nil
}

// Encodings returns the JSON of a key, and a second form if a method on its pointer gives another.
// encoding/json calls such a method only where the value is addressable.
func Encodings(key any) ([]dag.Raw, error) {
	doc, err := jsontype.Encode(key)
	if err != nil || !jsontype.IsKey(reflect.TypeOf(key)) {
		return nil, fmt.Errorf("%v is not a string, integer or bool", key)
	}
	p := reflect.New(reflect.TypeOf(key))
	p.Elem().Set(reflect.ValueOf(key))
	if other := marshal(p.Interface()); isScalar(other) && !slices.Equal(doc, other) {
		return []dag.Raw{doc, other}, nil
	}
	return []dag.Raw{doc}, nil
}

var unescape = strings.NewReplacer("~1", "/", "~0", "~")

// Lookup describes the scalar that a valid JSON pointer refers to in values of type t. It returns
// nil if the type says nothing about it, and an error if the type has no such scalar.
func Lookup(t reflect.Type, pointer string) (*dag.As, error) {
	a := new(dag.As)
	known, optional := false, false // a struct is on the way; a pointer, map or list is
	for _, token := range strings.Split(pointer, "/")[1:] {
		for i := 0; t != nil && t.Kind() == reflect.Pointer && i < maxPointers; i++ {
			t, optional = t.Elem(), true
		}
		m := dag.Member{Exact: true, Nullable: true}
		switch name := unescape.Replace(token); {
		case t == nil || t.Kind() == reflect.Interface || hasMethods(t):
			t = nil
		case t.Kind() == reflect.Struct:
			f, ok := jsontype.FieldFor(t, name)
			if !ok {
				return nil, fmt.Errorf("%v has no field %q in its JSON", t, name)
			}
			m, t, known, optional = memberOf(t, f), f.Type, true, optional || !f.Direct
			m.Required = false
		case t.Kind() == reflect.Map || t.Kind() == reflect.Slice || t.Kind() == reflect.Array:
			t, optional = t.Elem(), true
		default:
			return nil, fmt.Errorf("%v has no member %q", t, name)
		}
		a.Path = append(a.Path, m)
	}
	if t != nil {
		if shape := jsontype.Shape(t); shape[0] == '{' || shape[0] == '[' {
			return nil, fmt.Errorf("%v is not a string, number or bool", t)
		}
	}
	if !known {
		return nil, nil
	}
	if t != nil && !optional {
		a.Zero = Zero(t)
	}
	return a, nil
}
