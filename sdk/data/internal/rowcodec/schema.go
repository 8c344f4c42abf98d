// Package rowcodec is the binary encoding of composite keys and values in map-reduce files.
//
// The encoding has no field names, so each file records a schema of its values:
//
//	bool int uint float32 float64 string bytes time any
//	json binary    a type with its own marshaler
//	*T []T [3]T map[K]T
//	{name:T,...}   names are URL-escaped; @ marks an embedded struct and ! an unexported field
//	-T             a key's field in descending order
//	^N             the enclosing type at depth N, for a type that contains itself
//
// A reader whose type has another schema converts the values through JSON, by field name.
package rowcodec

import (
	"encoding"
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

type kind int

const (
	kindBool kind = iota
	kindInt
	kindUint
	kindFloat32
	kindFloat64
	kindString
	kindBytes
	kindTime
	kindAny
	kindJSON
	kindBinary
	kindPointer
	kindSlice
	kindArray
	kindMap
	kindStruct
	kindDescending // only in keys
)

// leaves holds the schema names of the scalar kinds, indexed by kind.
var leaves = []string{"bool", "int", "uint", "float32", "float64", "string", "bytes", "time", "any", "json", "binary"}

// Type is a compiled Go type, or a parsed schema. It is safe for concurrent use.
type Type struct {
	kind      kind
	typ       reflect.Type // nil in a parsed schema
	size      uintptr
	length    int // of an array
	key, elem *Type
	fields    []field
}

type field struct {
	name   string // as in the schema
	offset uintptr
	*Type
}

// Compile returns the encoding of a value type, or an error if its values cannot be stored without
// losing their content.
func Compile(t reflect.Type) (*Type, error) { return compiler{}.of(t) }

type compiler map[reflect.Type]*Type

func has[I any](t reflect.Type) bool { return reflect.PointerTo(t).Implements(reflect.TypeFor[I]()) }

// marshals reports whether a type has its own JSON or text marshaler and unmarshaler. Methods
// promoted from one of several fields do not count, because they would drop the other fields.
func marshals(t reflect.Type) bool {
	for i := 0; t.Kind() == reflect.Struct && t.NumField() > 1 && i < t.NumField(); i++ {
		if f := t.Field(i); f.Anonymous && marshals(f.Type) {
			return false
		}
	}
	return (has[json.Marshaler](t) || has[encoding.TextMarshaler](t)) && (has[json.Unmarshaler](t) || has[encoding.TextUnmarshaler](t))
}

func marshalsBinary(t reflect.Type) bool {
	return format.Opaque(t) && has[encoding.BinaryMarshaler](t) && has[encoding.BinaryUnmarshaler](t)
}

// UsesMethods reports whether a type is stored through its methods, not field by field.
func UsesMethods(t reflect.Type) bool { return marshals(t) || marshalsBinary(t) }

func (c compiler) of(t reflect.Type) (_ *Type, err error) {
	if known := c[t]; known != nil {
		return known, nil
	}
	n := &Type{typ: t, size: t.Size()}
	c[t] = n
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		n.kind = kindTime
	case marshals(t):
		n.kind = kindJSON
	case marshalsBinary(t):
		n.kind = kindBinary
	case format.Opaque(t) && t.Size() > 0:
		delete(c, t)
		return nil, fmt.Errorf("%v has no exported fields: export them, or give it MarshalJSON and UnmarshalJSON", t)
	case k == reflect.Bool:
		n.kind = kindBool
	case k >= reflect.Int && k <= reflect.Int64:
		n.kind = kindInt
	case k >= reflect.Uint && k <= reflect.Uintptr:
		n.kind = kindUint
	case k == reflect.Float32:
		n.kind = kindFloat32
	case k == reflect.Float64:
		n.kind = kindFloat64
	case k == reflect.String:
		n.kind = kindString
	case k == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		n.kind = kindBytes
	case k == reflect.Interface:
		n.kind = kindAny
	case k == reflect.Pointer:
		n.kind = kindPointer
		n.elem, err = c.of(t.Elem())
	case k == reflect.Slice:
		n.kind = kindSlice
		n.elem, err = c.of(t.Elem())
	case k == reflect.Array:
		n.kind, n.length = kindArray, t.Len()
		n.elem, err = c.of(t.Elem())
	case k == reflect.Map:
		n.kind = kindMap
		if n.key, err = c.of(t.Key()); err == nil {
			n.elem, err = c.of(t.Elem())
		}
	case k == reflect.Struct:
		n.kind = kindStruct
		n.fields, err = c.fieldsOf(t)
	default:
		err = fmt.Errorf("%v cannot be stored", t)
	}
	return n, err
}

func (c compiler) fieldsOf(t reflect.Type) (fields []field, _ error) {
	for f := range t.Fields() {
		name := storedName(f)
		if name == "" {
			continue
		}
		n, err := c.of(f.Type)
		if err != nil {
			return nil, fmt.Errorf("field %s of %v: %w", f.Name, t, err)
		}
		fields = append(fields, field{name, f.Offset, n})
	}
	return fields, nil
}

// Stores reports whether a field of a struct is part of its encoding.
func Stores(f reflect.StructField) bool { return storedName(f) != "" }

// storedName returns the name of a field in the schema, or "" if it is not stored.
func storedName(declared reflect.StructField) string {
	f := structfield.Of(declared)
	embedded := f.Promotes() && !marshals(f.Struct())
	name := url.QueryEscape(f.EncodedName())
	switch {
	case f.JSON.Skipped, f.Name == "_", embedded && format.Opaque(f.Struct()): // such as a mutex
		return ""
	case embedded:
		return "@" + name
	case f.IsExported():
		return name
	case plain(f.Type, 0):
		return "!" + name
	}
	return ""
}

// plain reports whether an unexported field of type t holds plain data, as opposed to a reference
// to a cache or a service.
func plain(t reflect.Type, depth int) bool {
	switch k := t.Kind(); {
	case k == reflect.Slice, k == reflect.Array:
		return depth < 4 && plain(t.Elem(), depth+1)
	case k == reflect.Struct:
		for f := range t.Fields() {
			if !f.IsExported() || !plain(f.Type, depth+1) {
				return t == reflect.TypeFor[time.Time]()
			}
		}
		return true
	default:
		return k <= reflect.Float64 || k == reflect.String
	}
}

// String returns the schema.
func (n *Type) String() string { return n.schema(nil) }

func (n *Type) schema(outer []*Type) string {
	if depth := slices.Index(outer, n); depth >= 0 {
		return "^" + strconv.Itoa(depth)
	}
	outer = append(slices.Clip(outer), n)
	switch n.kind {
	case kindPointer:
		return "*" + n.elem.schema(outer)
	case kindDescending:
		return "-" + n.elem.schema(outer)
	case kindSlice:
		return "[]" + n.elem.schema(outer)
	case kindArray:
		return fmt.Sprintf("[%d]%s", n.length, n.elem.schema(outer))
	case kindMap:
		return "map[" + n.key.schema(outer) + "]" + n.elem.schema(outer)
	case kindStruct:
		fields := make([]string, len(n.fields))
		for i, f := range n.fields {
			fields[i] = f.name + ":" + f.schema(outer)
		}
		return "{" + strings.Join(fields, ",") + "}"
	}
	return leaves[n.kind]
}
