// Package jsontype describes how Go types map to JSON, and encodes and decodes the values of tasks.
//
// [Shape] describes a type's JSON form, and [Fingerprint] hashes the shapes of a task. Fingerprints
// are stored in graphs, so the shape of a type must never change. [Marshal] and [Unmarshal] are
// encoding/json with three differences: a nil list is empty, large numbers keep their digits, and
// nothing is lost in silence.
package jsontype

import (
	"crypto/sha256"
	"encoding"
	"encoding/hex"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/dag/portable"
)

// Fingerprint identifies the types of a task by a hash of their JSON shapes, as 16 hexadecimal
// digits. Field names and shapes matter; Go type names, packages and pointers do not, because only
// JSON is exchanged. If both shapes are "any", it returns "", which matches every fingerprint.
func Fingerprint(in, out reflect.Type) string {
	a, b := Shape(in), Shape(out)
	if a == "any" && b == "any" {
		return ""
	}
	sum := sha256.Sum256([]byte(a + " -> " + b))
	return hex.EncodeToString(sum[:8])
}

// Shape describes the JSON encoding of a type, such as {"name":string,"sizes":[int]}.
func Shape(t reflect.Type) string {
	if shape, ok := shapes.Load(t); ok {
		return shape.(string)
	}
	var b strings.Builder
	writeShape(&b, t, nil)
	shapes.Store(t, b.String())
	return b.String()
}

// shapes caches Shape. Tasks are declared at startup, and every map-reduce repeats large types.
var shapes sync.Map

var (
	jsonMarshaler  = reflect.TypeFor[json.Marshaler]()
	textMarshaler  = reflect.TypeFor[encoding.TextMarshaler]()
	timeType       = reflect.TypeFor[time.Time]()
	rawMessageType = reflect.TypeFor[json.RawMessage]()
	jsonNumberType = reflect.TypeFor[json.Number]()
)

// writeShape writes t's shape. above lists the enclosing types. A recursive reference is written as
// its distance in that list, so that it does not depend on type names.
func writeShape(b *strings.Builder, t reflect.Type, above []reflect.Type) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t == timeType:
		b.WriteString("time")
		return
	case t == rawMessageType:
		b.WriteString("any")
		return
	case t == jsonNumberType:
		b.WriteString("number")
		return
	case implements(t, jsonMarshaler):
		b.WriteString("custom")
		return
	case implements(t, textMarshaler):
		b.WriteString("string")
		return
	}
	switch t.Kind() {
	case reflect.Bool:
		b.WriteString("bool")
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		b.WriteString("int")
	case reflect.Float32, reflect.Float64:
		b.WriteString("float")
	case reflect.String:
		b.WriteString("string")
	case reflect.Interface:
		b.WriteString("any")
	case reflect.Slice, reflect.Array:
		writeListShape(b, t, above)
	case reflect.Map:
		b.WriteString("{*:")
		writeElemShape(b, t, above)
		b.WriteByte('}')
	case reflect.Struct:
		writeStructShape(b, t, above)
	default:
		fmt.Fprintf(b, "invalid:%s", t.Kind()) // a channel, function or complex number
	}
}

func writeListShape(b *strings.Builder, t reflect.Type, above []reflect.Type) {
	if IsBytes(t) {
		b.WriteString("bytes")
		return
	}
	b.WriteByte('[')
	writeElemShape(b, t, above)
	b.WriteByte(']')
}

// writeElemShape guards against types that contain themselves without a struct, such as type T []T.
func writeElemShape(b *strings.Builder, t reflect.Type, above []reflect.Type) {
	if i := slices.Index(above, t); i >= 0 {
		fmt.Fprintf(b, "^%d", len(above)-i)
		return
	}
	writeShape(b, t.Elem(), append(above, t))
}

func writeStructShape(b *strings.Builder, t reflect.Type, above []reflect.Type) {
	if i := slices.Index(above, t); i >= 0 {
		fmt.Fprintf(b, "^%d", len(above)-i)
		return
	}
	fields := slices.DeleteFunc(fieldsOf(t, shapeRules), func(f Field) bool { return f.shapeless })
	slices.SortFunc(fields, func(x, y Field) int { return strings.Compare(x.Name, y.Name) })
	b.WriteByte('{')
	for i, f := range fields {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteString(portable.Sprintf("%q:", f.Name))
		if f.Quoted {
			b.WriteString("string")
			continue
		}
		writeShape(b, f.Type, append(above, t))
	}
	b.WriteByte('}')
}

// IsBytes reports whether encoding/json writes t as a base64 string.
func IsBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !EncodesItself(t.Elem())
}

// EncodesItself reports whether t or *t has a method such as MarshalJSON or MarshalText.
func EncodesItself(t reflect.Type) bool {
	streams := implements(t, reflect.TypeFor[jsonv2.MarshalerTo]())
	appends := implements(t, reflect.TypeFor[encoding.TextAppender]())
	return implements(t, jsonMarshaler) || implements(t, textMarshaler) || ((streams || appends) && !isNumber(t))
}

// DecodesItself reports whether t or *t has a method such as UnmarshalJSON or UnmarshalText.
func DecodesItself(t reflect.Type) bool {
	streams := implements(t, reflect.TypeFor[jsonv2.UnmarshalerFrom]())
	parses := implements(t, reflect.TypeFor[encoding.TextUnmarshaler]())
	return implements(t, jsonUnmarshaler) || parses || (streams && !isNumber(t))
}

// isNumber reports whether t is json.Number or a pointer to one. Its methods only write and read a
// plain number.
func isNumber(t reflect.Type) bool {
	return t == jsonNumberType || t == reflect.PointerTo(jsonNumberType)
}

// IsKey reports whether t is always encoded as a string, an integer or a bool, which are the values
// that the cluster can compare.
func IsKey(t reflect.Type) bool {
	if t == nil || implements(t, jsonMarshaler) {
		return false
	}
	switch t.Kind() {
	case reflect.Bool, reflect.String:
		return true
	}
	return (t.Kind() >= reflect.Int && t.Kind() <= reflect.Uintptr) || implements(t, textMarshaler)
}

func implements(t, iface reflect.Type) bool {
	return t.Kind() != reflect.Interface && (t.Implements(iface) || reflect.PointerTo(t).Implements(iface))
}
