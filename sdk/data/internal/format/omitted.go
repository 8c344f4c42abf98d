package format

import (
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

// FieldUse says how the JSON objects that a Decoder has read fit one struct type.
type FieldUse struct {
	Type     reflect.Type
	Unfilled []string  // fields that no object has, except those that may be absent
	Unread   []Omitted // unreadable fields that an object has
	// NullText has the strings that are always null. No text is a fair reading of that, unlike 0.
	NullText []string
	// Gaps is like Unfilled, for fields that any object lacks, or that have a null element.
	Gaps []string
}

// IsNilable reports whether a field of the type can be nil.
func IsNilable(t reflect.Type) bool {
	k := t.Kind()
	return k == reflect.Pointer || k == reflect.Interface || k == reflect.Slice || k == reflect.Map
}

// IsSQLNull reports whether t is a type like sql.NullInt64.
func IsSQLNull(t reflect.Type) bool {
	return t.PkgPath() == "database/sql" && strings.HasPrefix(t.Name(), "Null")
}

// showsAbsence reports whether a mapper can see that a field of the type has got no value.
func showsAbsence(t reflect.Type) bool { return IsNilable(t) || IsSQLNull(t) }

// HoldsNull reports whether null is a value of a type, rather than the absence of one.
func HoldsNull(t reflect.Type) bool {
	if t == timeType {
		return false
	}
	return showsAbsence(t) || unmarshals(t)
}

// NeedsValue reports whether a null in a field of the type would pass for a value, such as 0.
func NeedsValue(t reflect.Type) bool { return !HoldsNull(t) && t.Kind() != reflect.String }

// meeting is the most that a Decoder has seen of a member. It is 0 if it has not met it.
type meeting uint8

const (
	metNull meeting = iota + 1
	metValue
)

// structUse records which members a Decoder has met for a struct type.
type structUse struct {
	of      *jsonStruct
	met     []meeting // by jsonField.number
	gaps    []bool    // likewise
	watched uint64    // the bits of the required fields that have no gap yet
}

// useOf searches, which is faster than a map for the few struct types of a record.
func (d *Decoder) useOf(s *jsonStruct) *structUse {
	for _, use := range d.structs {
		if use.of == s {
			return use
		}
	}
	use := &structUse{of: s, met: make([]meeting, len(s.all)), gaps: make([]bool, len(s.all)), watched: s.required}
	d.structs = append(d.structs, use)
	d.added.structs++
	return use
}

// FieldUse describes each struct type that the decoder has read an object into.
func (d *Decoder) FieldUse() (all []FieldUse) {
	for _, s := range d.structs {
		t := s.of.typ
		use := FieldUse{Type: t}
		for i, f := range s.of.all {
			if s.gaps[i] && lossy.HoldsData(t, t.FieldByIndex(f.Index)) {
				use.Gaps = append(use.Gaps, f.Name)
			}
			switch {
			case f.omitted != nil && s.met[i] == metValue:
				use.Unread = append(use.Unread, *f.omitted)
			case f.omitted != nil, s.met[i] == metValue, f.Optional, showsAbsence(f.Type):
			case s.met[i] == metNull && f.Type.Kind() == reflect.String:
				use.NullText = append(use.NullText, f.Name)
			case lossy.HoldsData(t, t.FieldByIndex(f.Index)):
				use.Unfilled = append(use.Unfilled, f.Name)
			}
		}
		all = append(all, use)
	}
	return all
}
