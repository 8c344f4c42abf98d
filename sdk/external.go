package sdk

import (
	"context"
	"encoding/json"
	"iter"
	"log/slog"
	"reflect"
	"sync"
)

// External is implemented by values that refer to a resource outside the cluster, such as a table
// of package data, which must be kept as long as a job holds the value. The SDK finds such values
// in submitted inputs and in the inputs and results of tasks. It looks inside structs, slices, maps
// and pointers, but not inside interfaces or types with custom JSON marshaling.
type External interface {
	// KeepFor is called, possibly more than once, with a job in the client's namespace that holds
	// the value. An error is only logged as a warning, because an application may pass on a
	// resource that it cannot reach.
	KeepFor(ctx context.Context, c *Client, job string) error
}

// keepExternals calls KeepFor on every External in v. v has been encoded to or decoded from JSON,
// so it has no cycles.
func keepExternals(ctx context.Context, c *Client, log *slog.Logger, job string, v any) {
	eachExternal(reflect.ValueOf(v), func(e External) {
		if err := e.KeepFor(ctx, c, job); err != nil {
			log.Warn("cannot retain an external value; it may be deleted before its job", "job", job, "error", err.Error())
		}
	})
}

// eachExternal calls found for the innermost Externals in v. An enclosing struct may implement the
// interface only through an embedded pointer, which may be nil.
func eachExternal(v reflect.Value, found func(External)) {
	if !hasExternal(v.Type()) {
		return
	}
	innermost := true
	for _, t := range innerTypes(v.Type()) {
		innermost = innermost && !hasExternal(t)
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer && v.IsNil():
	case innermost:
		if v.CanInterface() {
			found(v.Interface().(External))
		}
	case kind == reflect.Pointer:
		eachExternal(v.Elem(), found)
	case kind == reflect.Struct:
		for i := range innerTypes(v.Type()) {
			eachExternal(v.Field(i), found)
		}
	default:
		for _, item := range v.Seq2() {
			eachExternal(item, found)
		}
	}
}

// innerTypes yields the types that JSON encoding visits directly inside t, with their field indexes
// if t is a struct.
func innerTypes(t reflect.Type) iter.Seq2[int, reflect.Type] {
	return func(yield func(int, reflect.Type) bool) {
		if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
			return
		}
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			yield(0, t.Elem())
		case reflect.Struct:
			for i := range t.NumField() {
				if f := t.Field(i); (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-" && !yield(i, f.Type) {
					return
				}
			}
		}
	}
}

// externalTypes caches hasExternal, so that other values cost only a lookup.
var externalTypes sync.Map

func hasExternal(t reflect.Type) bool {
	has, ok := externalTypes.Load(t)
	if !ok {
		has = reachesExternal(t, map[reflect.Type]bool{})
		externalTypes.Store(t, has)
	}
	return has.(bool)
}

func reachesExternal(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t.Kind() == reflect.Interface {
		return false
	}
	seen[t] = true
	for _, inner := range innerTypes(t) {
		if reachesExternal(inner, seen) {
			return true
		}
	}
	return t.Implements(reflect.TypeFor[External]())
}
