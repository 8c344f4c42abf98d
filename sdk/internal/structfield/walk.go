// Package structfield is the SDK's model of a struct's fields, and its only parser of json tags.
//
// Encodings differ in the names that they accept and the structs that they flatten. Fingerprints,
// schemas and exports store those differences, so each encoding states them as [Rules], and selects
// from the result of [Rules.Walk].
package structfield

import (
	"cmp"
	"reflect"
	"slices"
)

// Status says what an encoding makes of a field.
type Status int

// The zero Status is that of a field that no walk has classified.
const (
	Visible    Status = iota + 1 // it owns its name
	Hidden                       // another field has its name, and wins or ties
	Flattened                    // its own fields take its place
	Unexported                   // the encoding does not reach it
	Skipped                      // it has the tag json:"-"
)

// Field is a field of a struct, or of a struct that is flattened into it.
type Field struct {
	reflect.StructField // Index is the whole path, as for reflect.Value.FieldByIndex

	JSON          Tag
	Owner         reflect.Type // the struct that declares it
	Status        Status
	BehindPointer bool // the path passes through a pointer
}

// Of describes a field on its own, without an owner or a status.
func Of(f reflect.StructField) Field { return Field{StructField: f, JSON: ParseTag(f.Tag)} }

// EncodedName returns the name in the field's tag, or else its name in Go.
func (f Field) EncodedName() string { return cmp.Or(f.JSON.Name, f.Name) }

// IsPointer reports whether the field is a pointer.
func (f Field) IsPointer() bool { return f.Type.Kind() == reflect.Pointer }

// Struct returns the struct that the field is or points to, or nil.
func (f Field) Struct() reflect.Type {
	t := f.Type
	if f.IsPointer() {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	return t
}

// Promotes reports whether the field embeds a struct or a pointer to one, and no tag names it.
func (f Field) Promotes() bool { return f.Anonymous && f.JSON.Name == "" && f.Struct() != nil }

// Rules are what distinguishes one encoding's view of a struct.
type Rules struct {
	// Name returns what counts of the name in a tag. If it is nil, every name counts.
	Name func(string) string
	// Flatten reports whether a struct, or a pointer to one, is replaced with its fields.
	Flatten func(Field) bool
	// ExportedOnly leaves out an embedded struct of an unexported type unless it is flattened.
	ExportedOnly bool
}

// JSON has the rules of this program's encoding/json.
var JSON = Rules{
	Name: effectiveName,
	Flatten: func(f Field) bool {
		byOption := f.IsExported() && f.JSON.Name == "" && f.JSON.Embeds()
		return byOption || f.Promotes()
	},
}

// Walk lists every field of a struct in the order of declaration. A flattened struct is followed by
// its fields, unless it is within itself.
func (r Rules) Walk(t reflect.Type) []Field {
	all := r.appendFields(nil, Field{}, []reflect.Type{t})
	hide(all)
	return all
}

// Select returns the fields from Walk that have one of the statuses.
func (r Rules) Select(t reflect.Type, statuses ...Status) []Field {
	return slices.DeleteFunc(r.Walk(t), func(f Field) bool { return !slices.Contains(statuses, f.Status) })
}

// appendFields appends the fields of the last of owners, which is reached through parent.
func (r Rules) appendFields(all []Field, parent Field, owners []reflect.Type) []Field {
	owner := owners[len(owners)-1]
	behindPointer := len(owners) > 1 && (parent.BehindPointer || parent.IsPointer())
	for declared := range owner.Fields() {
		f := Of(declared)
		f.Index = slices.Concat(parent.Index, f.Index)
		f.Owner = owner
		f.BehindPointer = behindPointer
		if r.Name != nil {
			f.JSON.Name = r.Name(f.JSON.Name)
		}
		f.Status = r.statusOf(f)
		all = append(all, f)
		if f.Status == Flattened && !slices.Contains(owners, f.Struct()) {
			all = r.appendFields(all, f, append(slices.Clip(owners), f.Struct()))
		}
	}
	return all
}

func (r Rules) statusOf(f Field) Status {
	isStruct := f.Struct() != nil
	switch {
	case f.JSON.Skipped:
		return Skipped
	case isStruct && r.Flatten(f):
		return Flattened
	case f.IsExported(), isStruct && f.Anonymous && !r.ExportedOnly:
		return Visible
	}
	return Unexported
}

// hide leaves each name to at most one field.
func hide(all []Field) {
	byName := map[string][]*Field{}
	for i, f := range all {
		if f.Status == Visible {
			byName[f.EncodedName()] = append(byName[f.EncodedName()], &all[i])
		}
	}
	for _, rivals := range byName {
		for _, f := range rivals {
			if slices.ContainsFunc(rivals, func(other *Field) bool { return other != f && !beats(f, other) }) {
				f.Status = Hidden
			}
		}
	}
}

// beats is the rule of encoding/json: the shallower field wins, and at one depth a tagged one.
func beats(f, other *Field) bool {
	if len(f.Index) != len(other.Index) {
		return len(f.Index) < len(other.Index)
	}
	return f.JSON.Name != "" && other.JSON.Name == ""
}
