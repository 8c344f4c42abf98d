package format

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Omitted is a field with data that an encoding leaves out, although no tag asks for that.
type Omitted struct {
	Name   string // that its column would have
	Path   string // as from PathOf
	Index  []int
	Reason string // with the remedy
}

// NotRead returns the error for a file that has values for the field.
func (o Omitted) NotRead() error {
	return fmt.Errorf("%s cannot be read, because %s", o.Path, o.Reason)
}

// OmittedFrom returns the fields of a struct that are not among the carried ones.
func OmittedFrom(t reflect.Type, carried []Field) (omitted []Omitted) {
	isLeft := func(f structfield.Field) bool {
		return lossy.HoldsData(f.Owner, f.StructField) && !Covers(carried, f.Index)
	}
	rules := structfield.Rules{Flatten: func(f structfield.Field) bool {
		partlyCarried := slices.ContainsFunc(carried, func(c Field) bool { return isWithin(c.Index, f.Index) })
		embedded := f.Anonymous && !Opaque(f.Struct())
		return isLeft(f) && (partlyCarried || embedded)
	}}
	for _, f := range rules.Walk(t) {
		if f.Status != structfield.Flattened && isLeft(f) {
			omitted = append(omitted, Omitted{
				Name: f.EncodedName(), Path: PathOf(t, f.Index), Index: f.Index, Reason: whyOmitted(t, f.Index),
			})
		}
	}
	return omitted
}

// Covers reports whether the field at index is one of the fields, or a part of one.
func Covers(fields []Field, index []int) bool {
	return slices.ContainsFunc(fields, func(f Field) bool { return isWithin(index, f.Index) })
}

func whyOmitted(t reflect.Type, index []int) string {
	f := t.FieldByIndex(index)
	if !f.IsExported() {
		return `it is unexported: export it, or tag it json:"-"`
	}
	if inner := indirect(f.Type); Opaque(inner) && (f.Anonymous || !unmarshals(inner)) {
		return "its type exports no field: make it a named field with MarshalJSON and UnmarshalJSON"
	}
	for depth := 1; depth < len(index); depth++ {
		if outer := t.FieldByIndex(index[:depth]); !outer.IsExported() && outer.Type.Kind() == reflect.Pointer {
			return "it is behind an embedded pointer to an unexported type: export that type"
		}
	}
	return "its name is ambiguous or hidden: give it another with a json tag, or name the embedded struct"
}

func indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

// PathOf names a field of a struct for a message, as in Sale.Person.ID.
func PathOf(t reflect.Type, index []int) string {
	path, _, _ := strings.Cut(t.Name(), "[")
	for n := range index {
		path += "." + t.FieldByIndex(index[:n+1]).Name
	}
	return strings.TrimPrefix(path, ".")
}

// Unreadable returns the fields of a struct whose columns, if a file has them, reach no field at all.
func Unreadable(t reflect.Type) []Omitted { return UnreadableBeside(t, Fields(t)) }

// UnreadableBeside is like Unreadable, for a reader that has chosen other fields than Fields.
func UnreadableBeside(t reflect.Type, fields []Field) []Omitted {
	return slices.DeleteFunc(OmittedFrom(t, fields), func(o Omitted) bool {
		return slices.ContainsFunc(fields, func(f Field) bool { return strings.EqualFold(f.Name, o.Name) })
	})
}
