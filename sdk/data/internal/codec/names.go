package codec

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
)

// Values of Stored.KeyType and ValueType besides Go's names for the types with a short form.
const (
	SchemaType = "schema:" // followed by the schema of a composite type
	LineType   = "line"    // the value is a line of a streaming map-reduce
	// JSONType is a composite value that release 0.2 stored as JSON.
	JSONType = "json"
)

// TypeName returns the name of the codec's encoding, for Stored.KeyType or ValueType.
func (c *Codec) TypeName() string {
	switch t := c.Type; {
	case IsNoKey(t):
		return "none"
	case c.Schema != "":
		return SchemaType + c.Schema
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case t.Kind() == reflect.Slice:
		return "[]" + t.Elem().Kind().String()
	case t.Kind() >= reflect.Int && t.Kind() <= reflect.Int64:
		return "int"
	case t.Kind() >= reflect.Uint && t.Kind() <= reflect.Uintptr:
		return "uint"
	case t.Kind() == reflect.Struct:
		return "none"
	default:
		return t.Kind().String()
	}
}

// IsNoKey reports whether t is data.NoKey. That type stays in package data, because cache keys
// contain its name.
func IsNoKey(t reflect.Type) bool {
	return t.Name() == "NoKey" && t.PkgPath() == "github.com/fanfold/fanfold/sdk/data"
}

// RowTypes names the encodings of a file's keys and values, like the same fields of Stored. A Part
// has no schema for the short forms, so only these names tell an int from a string. They are empty
// if an earlier release has not recorded them, and the reader's types are then trusted.
type RowTypes struct {
	KeyType   string `json:"key_type,omitempty" fanfold:"shapeless"`
	ValueType string `json:"value_type,omitempty" fanfold:"shapeless"`
}

// TypesOf returns the names of the encodings of two codecs.
func TypesOf(keys, values *Codec) RowTypes {
	return RowTypes{KeyType: keys.TypeName(), ValueType: values.TypeName()}
}

// shortTypes has a Go type that holds all the values of each short form.
var shortTypes = map[string]reflect.Type{
	"int":      reflect.TypeFor[int64](),
	"uint":     reflect.TypeFor[uint64](),
	"float32":  reflect.TypeFor[float32](),
	"float64":  reflect.TypeFor[float64](),
	"string":   reflect.TypeFor[string](),
	LineType:   reflect.TypeFor[string](),
	"bytes":    reflect.TypeFor[[]byte](),
	"[]string": reflect.TypeFor[[]string](),
	"[]int":    reflect.TypeFor[[]int](),
	"none":     reflect.TypeFor[struct{}](),
}

func isTextForm(name string) bool { return name == "string" || name == "bytes" || name == LineType }

// ReadsAs reports whether the bytes of one short form mean the same in another.
func ReadsAs(stored, wanted string) bool {
	return stored == wanted || (isTextForm(stored) && isTextForm(wanted)) || (stored == "float32" && wanted == "float64")
}

// ShownType returns a KeyType, ValueType or schema for a message.
func ShownType(name string) string {
	return fmt.Sprintf("%.300s", cmp.Or(strings.ReplaceAll(name, SchemaType, ""), "unknown"))
}
