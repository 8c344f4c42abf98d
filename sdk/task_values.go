package sdk

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// encodeAny encodes a value according to its dynamic type.
func encodeAny(v any) ([]byte, error) { return jsontype.Marshal(reflect.TypeOf(v), v) }

// decode decodes a stored value. An empty one is null.
func decode(data []byte, into any) error {
	if len(data) == 0 {
		data = []byte("null")
	}
	return jsontype.Unmarshal(data, into)
}

// CodecError reports that a value cannot be decoded into its Go type, usually because a task's
// types changed while jobs were unfinished or a graph was written by hand. Adding or removing a
// field, or widening a number, does not cause it.
type CodecError struct {
	What string // "input", "result" or "checkpoint"
	Type string
	Err  error
}

func (e *CodecError) Error() string {
	return fmt.Sprintf("the %s does not fit %s: %v", e.What, e.Type, e.Err)
}

func (e *CodecError) Unwrap() error { return e.Err }

// decodeError describes why doc cannot be decoded into t, with the JSON shapes of both.
func decodeError(what string, doc []byte, t reflect.Type, err error) *CodecError {
	if value := shapeOfValue(doc); value != "" {
		err = fmt.Errorf("%w; the value is %s, the type %s", err, value, shorten(jsontype.Shape(t)))
	}
	return &CodecError{What: what, Type: t.String(), Err: err}
}

// taskDecodeError is decodeError for a running task. A worker with a Codec does not describe the
// value, because errors are stored unencoded and member names may be confidential.
func taskDecodeError(ctx context.Context, what string, doc []byte, t reflect.Type, err error) *CodecError {
	if what == "input" {
		err = newInputError(doc, t, err)
	}
	if a, ok := worker.Find(ctx); ok && ownerOf(a).client.cfg.Codec != nil {
		doc = nil
	}
	return decodeError(what, doc, t, err)
}

// Limits on the description of a shape.
const (
	shapeText  = 400 // bytes
	shapeDepth = 6
	shapeKinds = 3 // distinct item shapes per list
)

func shorten(shape string) string {
	if len(shape) <= shapeText {
		return shape
	}
	return sdkerr.Clip(shape, shapeText) + "…"
}

// shapeOfValue describes a document in the notation of jsontype.Shape. It returns "" for invalid
// JSON.
func shapeOfValue(doc []byte) string {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		return ""
	}
	return shorten(shapeOfAny(v, 0))
}

func shapeOfAny(v any, depth int) string {
	switch v := v.(type) {
	case bool:
		return "bool"
	case string:
		return "string"
	case json.Number:
		if strings.ContainsAny(v.String(), ".eE") {
			return "float"
		}
		return "int"
	case []any:
		return "[" + shapeOfItems(v, depth+1) + "]"
	case map[string]any:
		if depth >= shapeDepth {
			return "{…}"
		}
		var b strings.Builder
		for i, name := range slices.Sorted(maps.Keys(v)) {
			if b.Len() > shapeText {
				break // the rest would be truncated
			}
			fmt.Fprintf(&b, "%s%q:%s", []string{"", ","}[min(i, 1)], name, shapeOfAny(v[name], depth+1))
		}
		return "{" + b.String() + "}"
	}
	return "null"
}

// shapeOfItems lists each distinct item shape once, because the error may be caused by one odd
// item.
func shapeOfItems(items []any, depth int) string {
	if depth >= shapeDepth {
		return "…"
	}
	var kinds []string
	for _, item := range items {
		shape := shapeOfAny(item, depth)
		if slices.Contains(kinds, shape) {
			continue
		}
		if len(kinds) == shapeKinds {
			kinds = append(kinds, "…")
			break
		}
		kinds = append(kinds, shape)
	}
	return strings.Join(kinds, "|")
}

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
	if replay.IsDry(ctx) {
		return
	}
	ctx = replay.Outside(ctx)
	eachExternal(reflect.ValueOf(v), func(e External) {
		err := e.KeepFor(ctx, c, job)
		_, released := context.Cause(ctx).(*worker.UnreachableError) // the next attempt retains it
		if err != nil && !released {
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
				f := t.Field(i)
				if (f.IsExported() || f.Anonymous) && !structfield.IsSkipped(f) && !yield(i, f.Type) {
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
