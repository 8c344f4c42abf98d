package format

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// Field is a struct field that corresponds to a column.
type Field struct {
	Name     string
	Index    []int
	Type     reflect.Type
	Tag      reflect.StructTag
	Optional bool // omitempty or omitzero: a file may lack the column
	Quoted   bool // has the JSON option "string"
	tagged   bool
}

// Fields returns the fields of a struct by the rules of encoding/json: embedded structs are
// flattened, and of several fields with one name the shallowest wins.
func Fields(t reflect.Type) []Field {
	all := appendFields(nil, t, nil, []reflect.Type{t})
	var visible []Field
	for i, f := range all {
		hidden := false
		for j, other := range all {
			if depth := cmp.Compare(len(other.Index), len(f.Index)); i != j && other.Name == f.Name {
				hidden = hidden || depth < 0 || depth == 0 && (other.tagged || !f.tagged)
			}
		}
		if !hidden {
			visible = append(visible, f)
		}
	}
	return visible
}

func appendFields(all []Field, t reflect.Type, at []int, parents []reflect.Type) []Field {
	for i := range t.NumField() {
		f := t.Field(i)
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		embedded := f.Anonymous && inner.Kind() == reflect.Struct
		tag := f.Tag.Get("json")
		if tag == "-" || !f.IsExported() && !embedded {
			continue
		}
		name, rest, _ := strings.Cut(tag, ",")
		if strings.ContainsFunc(name, unicode.IsControl) {
			name = ""
		}
		index := append(slices.Clip(at), i)
		// An embedded struct without exported fields, such as time.Time, is a column of its own.
		if embedded && name == "" && (!f.IsExported() || !Opaque(inner)) {
			if !slices.Contains(parents, inner) && (f.IsExported() || inner == f.Type) {
				all = appendFields(all, inner, index, append(slices.Clip(parents), inner))
			}
			continue
		}
		if !f.IsExported() && inner != f.Type {
			continue // reflection cannot allocate it
		}
		options := strings.Split(rest, ",")
		all = append(all, Field{
			Name: cmp.Or(name, f.Name), Index: index, Type: f.Type, Tag: f.Tag, tagged: name != "",
			Optional: slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero"),
			Quoted:   slices.Contains(options, "string"),
		})
	}
	return all
}

// Opaque reports whether t is a struct that has fields and exports none.
func Opaque(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() > 0 &&
		!slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}

// FieldAt is like v.FieldByIndex, but allocates the embedded pointers on the way.
func FieldAt(v reflect.Value, index []int) reflect.Value {
	for _, i := range index {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		v = v.Field(i)
	}
	return v
}
