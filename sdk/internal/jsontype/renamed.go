package jsontype

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Rename describes an object that has a value for which its type has no field, and lacks a field of
// that type. It would decode without an error, and without that value. Either alone is a removal or
// an addition, and harmless.
type Rename struct {
	Member  string // that would be lost
	Type    reflect.Type
	Missing []string
}

// Describe returns the predicate of a sentence about the document. If it is confidential, so may be
// the names of its members.
func (r *Rename) Describe(confidential bool) string {
	member := fmt.Sprintf("%.80q", r.Member)
	if confidential {
		member = "a member"
	}
	return fmt.Sprintf("has a value for %s, which %v lacks, and none for %s: if the field was renamed, keep its "+
		"old name in a json tag, and if it is new, tag it omitzero", member, r.Type, strings.Join(r.Missing, ", "))
}

// FindRename returns the first Rename in a document, or nil. An optional field counts as missing
// only if countsOptional is set. It allocates nothing for most documents, because every replay of a
// function calls it.
func FindRename(doc []byte, t reflect.Type, countsOptional bool) *Rename {
	f := renameFinder{scanner: scanner{doc: doc}, countsOptional: countsOptional}
	if hasFields(t) {
		f.value(t)
	}
	return f.found
}

// renameFinder's methods return false to end the search: at a Rename, or at invalid JSON.
type renameFinder struct {
	scanner
	countsOptional bool
	found          *Rename
}

func (f *renameFinder) value(t reflect.Type) bool {
	switch kind, next := t.Kind(), f.peek(); {
	case !hasFields(t):
	case kind == reflect.Pointer:
		return f.value(t.Elem())
	case kind == reflect.Struct && next == '{':
		return f.object(t)
	case kind == reflect.Map && next == '{':
		return f.list('{', '}', func() bool { return f.skip(1) && f.take(':') && f.value(t.Elem()) })
	case (kind == reflect.Slice || kind == reflect.Array) && next == '[':
		return f.list('[', ']', func() bool { return f.value(t.Elem()) })
	}
	return f.skip(maxSkippedDepth)
}

func (f *renameFinder) object(t reflect.Type) bool {
	fields := Members(t)
	present := append(make([]bool, 0, 32), make([]bool, len(fields))...)
	lost := ""
	ok := f.list('{', '}', func() bool {
		name, ok := f.text()
		if !ok || !f.take(':') {
			return false
		}
		i := slices.IndexFunc(fields, func(field Field) bool { return field.Name == string(name) })
		if i < 0 {
			i = slices.IndexFunc(fields, func(field Field) bool { return field.Matches(string(name)) })
		}
		if i < 0 {
			if !f.isZero() && lost == "" {
				lost = string(name)
			}
			return true
		}
		present[i] = true
		if fields[i].foreign {
			return f.skip(maxSkippedDepth)
		}
		return f.value(fields[i].Type)
	})
	if !ok || lost == "" {
		return ok
	}
	var missing []string
	for i, field := range fields {
		isOptional := field.Optional || !field.Direct
		if !present[i] && (f.countsOptional || !isOptional) {
			missing = append(missing, field.Name)
		}
	}
	if missing != nil {
		f.found = &Rename{Member: lost, Type: t, Missing: missing}
	}
	return missing == nil
}

// isZero skips a value, and reports whether it is the encoding of a zero value. To lose that is no loss.
func (f *renameFinder) isZero() bool {
	if f.peek() == '{' {
		zero := true
		f.list('{', '}', func() bool {
			ok := f.skip(1) && f.take(':')
			zero = ok && f.isZero() && zero
			return ok
		})
		return zero
	}
	start := f.at
	f.skip(maxSkippedDepth)
	return slices.Contains(zeroValues, string(f.doc[start:f.at]))
}

var zeroValues = []string{"null", "false", "0", `""`, "[]", `"0001-01-01T00:00:00Z"`}

var fieldTypes sync.Map // caches hasFields

// hasFields reports whether t is a struct that encoding/json maps by itself, or a container of one.
func hasFields(t reflect.Type) bool {
	if known, ok := fieldTypes.Load(t); ok {
		return known.(bool)
	}
	has := false
	var seen []reflect.Type
	for inner := t; !slices.Contains(seen, inner) && !DecodesItself(inner) && !EncodesItself(inner); {
		seen = append(seen, inner)
		switch inner.Kind() {
		case reflect.Struct:
			has = true
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			inner = inner.Elem()
		}
	}
	fieldTypes.Store(t, has)
	return has
}
