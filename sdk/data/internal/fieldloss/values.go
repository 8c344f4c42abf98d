package fieldloss

import (
	"errors"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
)

// Medium is an encoding of values.
type Medium int

// The media.
const (
	Stored  Medium = iota // package rowcodec
	Passed                // encoding/json, in a list or a parameter
	JSON                  // encoding/json, in a file
	Lines                 // a cell between tabs
	CSV                   // a cell that data.CSV may read again
	Parquet               // a column
)

// Check returns a permanent error if a value would lose something. The value must have no cycles. A
// Check visits only the fields that can lose something, and is nil for a type without any, so most
// jobs pay nothing. It is not safe for concurrent use.
type Check func(v reflect.Value) error

// Values returns the Check of a type, or nil.
func Values(t reflect.Type, m Medium) Check {
	return compiler{}.of(place{typ: t, medium: m, name: "the value"})
}

// Columns returns the Check of a row that is written as the given columns, or nil.
func Columns(row reflect.Type, columns []format.Field, m Medium) Check {
	check := compiler{}.fields(place{typ: row, medium: m}, columns)
	if m != CSV || len(columns) != 1 || !isNullableText(columns[0].Type) {
		return check
	}
	// Most readers skip an empty line.
	const text = "is null, which CSV with one column cannot tell from an empty string: " + otherFormat
	return all(check, inField(columns[0].Index, when(reflect.Value.IsZero, columns[0].Name, text)))
}

// Omitted returns the Check, or nil, of the fields of a struct that are not among the carried ones.
// It is safe for concurrent use.
func Omitted(t reflect.Type, carried []format.Field) Check {
	var checks []Check
	for _, f := range format.OmittedFrom(t, carried) {
		checks = append(checks, omitted(f))
	}
	return all(checks...)
}

const otherFormat = "write JSON Lines or Parquet"

// place is a type with all else that decides what it loses.
type place struct {
	typ    reflect.Type
	medium Medium
	name   string // of the enclosing field
	// copied is set in maps and interfaces, where encoding/json ignores methods of pointers.
	copied bool
}

func (p place) with(t reflect.Type, copied bool) place {
	p.typ = t
	p.copied = copied
	return p
}

// compiler has the checks that it has compiled.
type compiler map[place]Check

func (c compiler) of(p place) Check {
	if known, ok := c[p]; ok {
		return known
	}
	var check Check
	c[p] = func(v reflect.Value) error { // for a type that contains itself
		if check == nil {
			return nil
		}
		return check(v)
	}
	check = c.compile(p)
	c[p] = check
	return check
}

func (c compiler) compile(p place) Check {
	switch t := p.typ; {
	case p.medium == Lines, p.medium == CSV:
		return c.cell(p)
	case p.medium == Parquet && t == timeType:
		return when(hasNanoseconds, p.name, `would be cut to microseconds: tag it parquet:",timestamp(nanosecond)"`)
	case p.medium == Stored && (t.Kind() == reflect.Interface || t == reflect.TypeFor[map[string]any]()):
		changes := func(v reflect.Value) bool { return !rowcodec.KeepsTypes(v.Interface()) }
		return when(changes, p.name, "holds a type that would come back as decoded JSON: use a concrete type, not any")
	case p.medium.isFile() && t == ratType:
		return when(isFraction, p.name, "would be written as a fraction, such as 617/50: write its FloatString")
	case p.medium == JSON && format.IsSQLNull(t):
		return when(always, p.name, "would be written as an object with the member Valid: use a pointer")
	case p.marshals():
		return c.promoted(p)
	}
	switch t := p.typ; t.Kind() {
	case reflect.String:
		if p.medium == JSON || p.medium == Passed {
			invalid := func(v reflect.Value) bool { return !utf8.ValidString(v.String()) }
			return when(invalid, p.name, "has bytes that are not UTF-8, which JSON would replace: use []byte")
		}
	case reflect.Struct:
		return c.fields(p, p.carried())
	case reflect.Interface:
		return c.dynamic(p)
	case reflect.Pointer:
		return inTarget(c.of(p.with(t.Elem(), false)))
	case reflect.Slice, reflect.Array:
		return inElements(nil, c.of(p.with(t.Elem(), p.copied && t.Kind() == reflect.Array)))
	case reflect.Map:
		return inElements(c.of(p.with(t.Key(), true)), c.of(p.with(t.Elem(), true)))
	}
	return nil
}

// when returns a Check that fails for the values of a field for which changes is true.
func when(changes func(reflect.Value) bool, field, text string) Check {
	err := sdk.Permanent(errors.New(field + " " + text))
	return func(v reflect.Value) error {
		if changes(v) {
			return err
		}
		return nil
	}
}

// cell follows the writer of cells, which uses JSON for all but strings, bytes and numbers.
func (c compiler) cell(p place) Check {
	t := p.typ
	switch {
	case p.marshals():
	case p.medium == Lines && isNullableText(t):
		empty := func(v reflect.Value) bool { return !v.IsZero() && format.Present(v).Len() == 0 }
		return when(empty, p.name, "is an empty string, which a line cannot tell from null: write CSV")
	case format.IsText(t) && (t.Kind() != reflect.Pointer || !format.HasMarshaler(t.Elem())):
		return nil
	case format.IsSQLNull(t):
		return inField([]int{0}, c.of(p.with(t.Field(0).Type, false)))
	case t.Kind() == reflect.Pointer && format.IsSQLNull(t.Elem()):
		return inTarget(c.of(p.with(t.Elem(), false)))
	case t.Kind() == reflect.Interface:
		p.medium = JSON
		const text = "holds a string that a cell cannot tell from another type: " + otherFormat
		return all(c.of(p), when(holdsAmbiguousText, p.name, text))
	}
	p.medium = JSON
	return c.of(p)
}

// dynamic checks the content of an interface, which all files hold as JSON.
func (c compiler) dynamic(p place) Check {
	if p.medium == Parquet {
		p.medium = JSON
		const text = "would be written as JSON, which parquet.Rows reads into an any as text: use a concrete type"
		return all(c.of(p), when(hasContent, p.name, text))
	}
	becomesText := func(v reflect.Value) bool { return v.Type() == timeType || v.Type() == reflect.TypeFor[[]byte]() }
	checkType := when(becomesText, p.name, "holds a time or bytes, which would become a string: use a concrete type")
	return inTarget(all(checkType, func(v reflect.Value) error {
		if check := c.of(p.with(v.Type(), true)); check != nil {
			return check(v)
		}
		return nil
	}))
}

// fields checks the fields of a struct that the medium carries, and reports the content of the rest.
func (c compiler) fields(p place, carried []format.Field) Check {
	var checks []Check
	for _, f := range carried {
		tag := p.typ.FieldByIndex(f.Index).Tag
		column, options := format.ParseParquetTag(tag)
		hasChosenUnit := options.Unit != 0 && scalarOf(f.Type) == timeType
		if p.medium == Parquet && (column == "-" || hasChosenUnit) {
			continue
		}
		field := p.with(f.Type, p.copied)
		field.name = format.PathOf(p.typ, f.Index)
		checks = append(checks, inField(f.Index, all(c.of(field), jsonName(field, tag), unit(field, options))))
	}
	return all(append(checks, Omitted(p.typ, carried))...)
}

// promoted checks a type with a marshaler. That is trusted, unless it belongs to an embedded field
// and so knows nothing of the others.
func (c compiler) promoted(p place) Check {
	owner, ok := marshalerOwner(p.typ)
	if !ok {
		return nil
	}
	checks := []Check{inField(owner.Index, c.promoted(p.with(owner.Type, p.copied)))}
	for _, f := range format.OmittedFrom(p.typ, []format.Field{{Index: owner.Index}}) {
		f.Reason = "the marshaler of the embedded " + owner.Name + " writes the whole struct: give that field a name"
		checks = append(checks, omitted(f))
	}
	return all(checks...)
}

func omitted(f format.Omitted) Check {
	return inField(f.Index, when(hasContent, f.Path, "would be lost, because "+f.Reason))
}

var timeType = reflect.TypeFor[time.Time]()

func hasNanoseconds(v reflect.Value) bool {
	t, _ := reflect.TypeAssert[time.Time](v)
	return t.Nanosecond()%1000 != 0
}

func hasContent(v reflect.Value) bool {
	if v.Kind() == reflect.Map || v.Kind() == reflect.Slice {
		return v.Len() > 0
	}
	return !v.IsZero()
}

func isNullableText(t reflect.Type) bool { return format.IsText(t) && t.Kind() != reflect.String }

// holdsAmbiguousText reports whether an interface has a string that is not read back from a cell.
func holdsAmbiguousText(v reflect.Value) bool {
	text, isText := v.Interface().(string)
	if !isText {
		return false
	}
	back := reflect.New(reflect.TypeFor[any]())
	err := format.CellOf(back.Type().Elem())(new(format.Decoder), []byte(text), false, back.UnsafePointer())
	return err != nil || back.Elem().Interface() != text
}

// The following functions combine checks. Each returns nil if there is nothing to check.

func all(checks ...Check) Check {
	checks = slices.DeleteFunc(checks, func(c Check) bool { return c == nil })
	if len(checks) == 0 {
		return nil
	}
	return func(v reflect.Value) error {
		for _, check := range checks {
			if err := check(v); err != nil {
				return err
			}
		}
		return nil
	}
}

func inField(index []int, check Check) Check {
	if check == nil {
		return nil
	}
	return func(v reflect.Value) error {
		if field, err := v.FieldByIndexErr(index); err == nil { // not behind a nil pointer
			return check(field)
		}
		return nil
	}
}

func inTarget(check Check) Check {
	if check == nil {
		return nil
	}
	return func(v reflect.Value) error {
		if v.IsNil() {
			return nil
		}
		return check(v.Elem())
	}
}

func inElements(keys, values Check) Check {
	if keys == nil && values == nil {
		return nil
	}
	return func(v reflect.Value) (err error) {
		for key, value := range v.Seq2() {
			if keys != nil {
				err = keys(key)
			}
			if values != nil && err == nil {
				err = values(value)
			}
			if err != nil {
				break
			}
		}
		return err
	}
}
