package sdk

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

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

// misfit is the error of a document that does not decode into a type. It names the types of both, as JSON.
func misfit(what string, doc []byte, t reflect.Type, err error) *CodecError {
	if value := shapeOfValue(doc); value != "" {
		err = fmt.Errorf("%w; the value is %s, the type %s", err, value, shorten(shapeOf(t)))
	}
	return &CodecError{What: what, Type: t.String(), Err: err}
}

// misfitOf is misfit in a task. A worker with a Codec says nothing of the value: errors are stored as they
// are, and the names of members may be what the codec hides.
func misfitOf(ctx context.Context, what string, doc []byte, t reflect.Type, err error) *CodecError {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.session.worker.client.cfg.Codec != nil {
		doc = nil
	}
	return misfit(what, doc, t, err)
}

// Bounds of what is said of a type.
const (
	shapeText  = 400 // bytes
	shapeDepth = 6
	shapeKinds = 3 // of items of one list
)

func shorten(shape string) string {
	if len(shape) <= shapeText {
		return shape
	}
	return clip(shape, shapeText) + "…"
}

// shapeOfValue describes a document as shapeOf does a type. "": it is no JSON.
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
				break // it is cut off there
			}
			fmt.Fprintf(&b, "%s%q:%s", []string{"", ","}[min(i, 1)], name, shapeOfAny(v[name], depth+1))
		}
		return "{" + b.String() + "}"
	}
	return "null"
}

// shapeOfItems names each kind of item once: a list that does not fit may have one that is not as the others.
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
