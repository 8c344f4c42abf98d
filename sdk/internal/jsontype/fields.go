package jsontype

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Field is a struct field that encoding/json encodes.
type Field struct {
	Name     string // in JSON
	GoName   string
	Type     reflect.Type
	Index    []int // as for reflect.Value.FieldByIndex
	Direct   bool  // not reached through an embedded pointer
	Quoted   bool  // has the option string
	Optional bool  // has the option omitempty or omitzero, where that has an effect

	// shapeless is set by the tag fanfold:"shapeless", for a field that a type of the SDK has
	// gained since fingerprints of that type were stored.
	shapeless bool
	// foreign is set by the tag fanfold:"foreign", for a value that no Go type has written.
	foreign bool
}

// Matches reports whether encoding/json would decode a member into the field, if no other field has
// exactly that name.
func (f Field) Matches(name string) bool { return strings.EqualFold(f.Name, name) }

// Precedes reports whether encoding/json prefers f for a member that matches both fields, and has
// exactly the name of neither. It takes the first of the shallowest fields.
func (f Field) Precedes(other Field) bool {
	if len(f.Index) != len(other.Index) {
		return len(f.Index) < len(other.Index)
	}
	return slices.Compare(f.Index, other.Index) < 0
}

// FieldFor returns the field of a struct into which encoding/json decodes a member.
func FieldFor(t reflect.Type, name string) (best Field, found bool) {
	for _, f := range Members(t) {
		if f.Name == name {
			return f, true
		}
		if f.Matches(name) && (!found || f.Precedes(best)) {
			best, found = f, true
		}
	}
	return best, found
}

// Members lists the fields of a struct in their order, by encoding/json's rules: embedded structs
// are flattened, the shallowest name wins, at the same depth a tagged one, and otherwise none. The
// caller must not change the result.
func Members(t reflect.Type) []Field {
	if fields, ok := members.Load(t); ok {
		return fields.([]Field)
	}
	fields := fieldsOf(t, structfield.JSON)
	members.Store(t, fields)
	return fields
}

var members sync.Map

// shapeRules depart from encoding/json, and must stay so because shapes are stored: they accept any
// name in a tag, and lack some unexported embedded structs.
var shapeRules = structfield.Rules{
	Flatten:      func(f structfield.Field) bool { return f.Promotes() && (f.IsExported() || !f.IsPointer()) },
	ExportedOnly: true,
}

func fieldsOf(t reflect.Type, rules structfield.Rules) (fields []Field) {
	for _, f := range rules.Select(t, structfield.Visible) {
		omitsEmpty := f.JSON.Has("omitempty") && f.Type.Kind() != reflect.Struct
		fields = append(fields, Field{
			Name: f.EncodedName(), GoName: f.Name, Type: f.Type, Index: f.Index, Direct: !f.BehindPointer,
			Quoted:    f.JSON.Has("string") && quotable(f.Type),
			Optional:  omitsEmpty || f.JSON.Has("omitzero"),
			shapeless: f.Tag.Get("fanfold") == "shapeless",
			foreign:   f.Tag.Get("fanfold") == "foreign",
		})
	}
	return fields
}

// quotable reports whether encoding/json honors the string option for a field of type t.
func quotable(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch k := t.Kind(); {
	case k == reflect.Bool, k == reflect.String, k >= reflect.Int && k <= reflect.Float64:
		return true
	}
	return false
}
