package plainjson

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// SuggestField returns a "did you mean" suffix for an unknown-field error of dag.Decode, or "" if it has
// no suggestion.
func SuggestField(err error) string {
	var rejected interface{ UnknownField() string }
	if !errors.As(err, &rejected) || rejected.UnknownField() == "" {
		return ""
	}
	name := rejected.UnknownField()
	var known []string
	fieldsOf(reflect.TypeFor[dag.Graph](), map[reflect.Type]bool{}, &known)
	known = slices.DeleteFunc(known, func(k string) bool { return k == name }) // the name is valid only elsewhere
	if best := Nearest(name, known); best != "" {
		return ": did you mean " + strconv.Quote(best) + "?"
	}
	return ""
}

// fieldsOf collects the JSON field names of a type and of the types that it contains.
func fieldsOf(t reflect.Type, seen map[reflect.Type]bool, names *[]string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return
	}
	seen[t] = true
	for i := range t.NumField() {
		f := t.Field(i)
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			*names = append(*names, name)
		}
		fieldsOf(f.Type, seen, names)
	}
}
