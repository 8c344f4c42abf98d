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

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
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
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.session.worker.client.cfg.Codec != nil {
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
	return clip(shape, shapeText) + "…"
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
