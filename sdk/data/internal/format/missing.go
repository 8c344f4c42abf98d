package format

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A value that a record lacks must not pass for a zero: the minimum of 5, nothing and 7 is not 0.

// missingError is the error for a null, an empty cell or an absent member.
type missingError struct {
	typ reflect.Type
	// isUnknown is set for a member that no document has had. As a pointer, a misspelled field would
	// silently be nil in every record.
	isUnknown bool
}

func (e *missingError) Error() string {
	if e.isUnknown {
		return "the value is missing, and no document so far has this name: it may be misspelled, " +
			"so check the json tag; a pointer is right only if other documents have the name"
	}
	return fmt.Sprintf("the value is missing: if it is optional, use a pointer (*%v)", e.typ)
}

// Missing returns the error for a null that is read into a type, or nil if the type needs no value.
func Missing(t reflect.Type) error {
	if !NeedsValue(t) {
		return nil
	}
	return &missingError{typ: t}
}

func isMissing(err error) bool {
	_, ok := errors.AsType[*missingError](err)
	return ok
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

// NeedsValue reports whether a null in a field of the type would pass for a value, such as 0.
func NeedsValue(t reflect.Type) bool {
	return t.Kind() != reflect.String && t.Size() > 0 && !HoldsNull(t)
}

// HoldsNull reports whether a mapper can see that a field of the type has got no value.
func HoldsNull(t reflect.Type) bool {
	return IsNilable(t) || IsSQLNull(t) || (unmarshals(t) && zeroIsNull(t))
}

// zeroIsNull tells a nullable type of some library from one such as a decimal, whose zero is a number.
func zeroIsNull(t reflect.Type) bool {
	defer func() { _ = recover() }() // a marshaler need not expect the zero value
	doc, _ := json.Marshal(reflect.New(t).Interface())
	return string(doc) == "null" || string(doc) == `""`
}

// Lacks returns an error if a document, which another decoder reads into a t, lacks a value.
func (d *Decoder) Lacks(doc []byte, t reflect.Type) error {
	if err := d.JSON(doc, reflect.New(t).Interface()); isMissing(err) {
		return err
	}
	return nil // the other decoder decides what is valid
}

// structUse records which members a Decoder has met for a struct type.
type structUse struct {
	of       *jsonStruct
	met      []bool // by jsonField.number
	supplied uint64 // the bits of the fields in Decoder.Supplied
	objects  int64  // that have been read without an error
}

// useOf searches, which is faster than a map for the few struct types of a record.
func (d *Decoder) useOf(s *jsonStruct) *structUse {
	for _, use := range d.structs {
		if use.of == s {
			return use
		}
	}
	use := &structUse{of: s, met: make([]bool, len(s.all))}
	for _, f := range s.all {
		if d.isSupplied(f) {
			use.supplied |= f.bit
			use.met[f.number] = true
		}
	}
	d.structs = append(d.structs, use)
	return use
}

func (d *Decoder) isSupplied(f *jsonField) bool {
	return d.depth == 0 && d.Supplied.Find(f.Name) != nil
}

// Unfilled has the required strings that none of some objects has. One object may lack a string, but
// if all do, its name is probably misspelled.
type Unfilled struct {
	Objects int64    `json:"objects"`
	Fields  []string `json:"fields,omitempty"`
}

// Unfilled has an entry for each struct type with required strings that the decoder has read.
func (d *Decoder) Unfilled() map[reflect.Type]Unfilled {
	all := map[reflect.Type]Unfilled{}
	for _, use := range d.structs {
		if use.objects == 0 || !slices.ContainsFunc(use.of.all, func(f *jsonField) bool { return f.expected }) {
			continue
		}
		var names []string
		for _, f := range use.of.all {
			if f.expected && !use.met[f.number] {
				names = append(names, f.Name)
			}
		}
		all[use.of.typ] = Unfilled{Objects: use.objects, Fields: names}
	}
	return all
}

// Present returns the value within a pointer or a type like sql.NullInt64. It is invalid for a null.
func Present(v reflect.Value) reflect.Value {
	v = reflect.Indirect(v)
	switch {
	case !v.IsValid() || !IsSQLNull(v.Type()):
		return v
	case v.Field(1).Bool():
		return v.Field(0)
	}
	return reflect.Value{}
}
