package format

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unsafe"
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
	// record is set if the path to the field passes through an embedded pointer. Otherwise offset
	// is the field's offset in the record.
	record reflect.Type
	offset uintptr
}

// In returns the address of the field in a record. f must come from Fields.
func (f *Field) In(record unsafe.Pointer) unsafe.Pointer {
	if f.record != nil {
		return f.behindPointer(record)
	}
	return unsafe.Add(record, f.offset)
}

func (f *Field) behindPointer(record unsafe.Pointer) unsafe.Pointer {
	return FieldAt(reflect.NewAt(f.record, record).Elem(), f.Index).Addr().UnsafePointer()
}

func (f *Field) locate(record reflect.Type) {
	t := record
	for _, i := range f.Index {
		if t.Kind() == reflect.Pointer {
			f.record = record
			return
		}
		f.offset += t.Field(i).Offset
		t = t.Field(i).Type
	}
}

var fields sync.Map // reflect.Type to []Field

// Fields returns the fields of a struct by the rules of encoding/json: embedded structs are
// flattened, and of several fields with one name the shallowest wins.
func Fields(t reflect.Type) []Field {
	known, ok := fields.Load(t)
	if !ok {
		known, _ = fields.LoadOrStore(t, visibleFields(t))
	}
	return slices.Clone(known.([]Field))
}

func visibleFields(t reflect.Type) []Field {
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
			f.locate(t)
			visible = append(visible, f)
		}
	}
	return visible
}

func appendFields(all []Field, t reflect.Type, at []int, parents []reflect.Type) []Field {
	for i := range t.NumField() {
		f := t.Field(i)
		inner := indirect(f.Type)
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
			if !slices.Contains(parents, inner) {
				all = appendFields(all, inner, index, append(slices.Clip(parents), inner))
			}
			continue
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
				// Not v.Set, which rejects an embedded pointer to an unexported type.
				*(*unsafe.Pointer)(v.Addr().UnsafePointer()) = reflect.New(v.Type().Elem()).UnsafePointer()
			}
			v = v.Elem()
		}
		v = v.Field(i)
	}
	return v
}
