package fieldloss

import (
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
)

// Medium is an encoding of values.
type Medium int

// The media. All but Decoded describe values that are being written.
const (
	Stored  Medium = iota // package rowcodec
	JSON                  // encoding/json
	Lines                 // a cell between tabs
	CSV                   // a cell that data.CSV may read again
	Parquet               // a column
	// Decoded values have come through encoding/json. Their originals are unknown, so a field that
	// JSON cannot carry counts as lost.
	Decoded
)

// Check reports what a value loses. Call it only after the value has been encoded, which rules out
// cycles. It visits only the fields that can lose something, and is nil for a type without any, so
// most jobs pay nothing. It is not safe for concurrent use.
type Check func(v reflect.Value)

// Values returns the Check of a type, or nil.
func (b Boundary) Values(t reflect.Type, m Medium) Check {
	return b.compiler().of(place{typ: t, medium: m, name: "the value"})
}

// Columns returns the Check of a row that is written as the given columns, or nil.
func (b Boundary) Columns(row reflect.Type, columns []format.Field, m Medium) Check {
	c := b.compiler()
	check := c.fields(place{typ: row, medium: m}, columns)
	if m != CSV || len(columns) != 1 || !isStringPointer(columns[0].Type) {
		return check
	}
	only := columns[0]
	const text = "is nil, which CSV with one column cannot tell from an empty string: " + otherFormat
	return all(check, inField(only.Index, c.when(reflect.Value.IsNil, only.Name, text)))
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

type compiler struct {
	Boundary
	known map[place]Check
}

func (b Boundary) compiler() compiler { return compiler{Boundary: b, known: map[place]Check{}} }

func (c compiler) of(p place) Check {
	if known, ok := c.known[p]; ok {
		return known
	}
	var check Check
	c.known[p] = func(v reflect.Value) { // for a type that contains itself
		if check != nil {
			check(v)
		}
	}
	check = c.compile(p)
	c.known[p] = check
	return check
}

func (c compiler) compile(p place) Check {
	switch t := p.typ; {
	case p.medium == Lines, p.medium == CSV:
		return c.cell(p)
	case p.medium == Parquet && t == timeType:
		return c.when(hasNanoseconds, p.name, `is cut to microseconds: tag it parquet:",timestamp(nanosecond)"`)
	case p.medium == Stored && (t.Kind() == reflect.Interface || t == reflect.TypeFor[map[string]any]()):
		changes := func(v reflect.Value) bool { return !rowcodec.KeepsTypes(v.Interface()) }
		return c.when(changes, p.name, "holds a type that comes back as decoded JSON: use a concrete type, not any")
	case p.medium.isFile() && t == ratType:
		return c.when(isFraction, p.name, "is written as a fraction, such as 617/50: write its FloatString")
	case p.medium.isFile() && format.IsSQLNull(t):
		return c.when(always, p.name, "is written as a struct with the field Valid, and never as null: use a pointer")
	case p.marshals():
		return c.promoted(p)
	}
	switch t := p.typ; t.Kind() {
	case reflect.String:
		return c.text(p)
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

// when returns a Check that counts the values of a field for which changes is true.
func (c compiler) when(changes func(reflect.Value) bool, field, text string) Check {
	return c.counting(changes, c.labeled(mapreduce.Changed, field, field+" "+text))
}

func (b Boundary) counting(lost func(reflect.Value) bool, text string) Check {
	return func(v reflect.Value) {
		if lost(v) {
			b.set.add(text, 1)
		}
	}
}

func (c compiler) text(p place) Check {
	switch p.medium {
	case JSON:
		invalid := func(v reflect.Value) bool { return !utf8.ValidString(v.String()) }
		return c.when(invalid, p.name, "has bytes that are not UTF-8, which JSON replaces: use []byte")
	case Decoded:
		return func(v reflect.Value) {
			if strings.ContainsRune(v.String(), utf8.RuneError) {
				const text = " has U+FFFD, by which JSON replaces bytes that are not UTF-8: use []byte"
				c.About(mapreduce.Changed, p.name, p.name+text, 0)
			}
		}
	}
	return nil
}

// cell follows the writer of cells, which uses JSON for all but strings, bytes and numbers.
func (c compiler) cell(p place) Check {
	t := p.typ
	readable := p.medium == CSV
	p.medium = JSON
	switch {
	case p.marshals():
	case t.Kind() == reflect.String:
		return nil
	case readable && t.Kind() == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return c.when(hasContent, p.name, "is written verbatim, but data.CSV reads []byte as base64: use a string")
	case isStringPointer(t):
		empty := func(v reflect.Value) bool { return !v.IsNil() && v.Elem().Len() == 0 }
		return all(c.of(p), c.when(empty, p.name, "is an empty string, which is written like nil: "+otherFormat))
	case t.Kind() == reflect.Interface:
		const text = "holds a string that a cell cannot tell from another type: " + otherFormat
		return all(c.of(p), c.when(holdsAmbiguousText, p.name, text))
	}
	return c.of(p)
}

// dynamic checks the content of an interface, which all files hold as JSON.
func (c compiler) dynamic(p place) Check {
	if p.medium == Parquet {
		p.medium = JSON
		const text = "is written as JSON, which parquet.Rows reads into an any as text: use a concrete type"
		return all(c.of(p), c.when(hasContent, p.name, text))
	}
	becomesText := func(v reflect.Value) bool { return v.Type() == timeType || v.Type() == reflect.TypeFor[[]byte]() }
	checkType := c.when(becomesText, p.name, "holds a time or bytes, which come back as a string: use a concrete type")
	return inTarget(func(v reflect.Value) {
		checkType(v)
		if check := c.of(p.with(v.Type(), true)); check != nil {
			check(v)
		}
	})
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
		checks = append(checks, inField(f.Index, all(c.of(field), c.jsonName(field, tag), c.unit(field, options))))
	}
	for _, f := range format.OmittedFrom(p.typ, carried) {
		checks = append(checks, c.omitted(p, f))
	}
	return all(checks...)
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
		checks = append(checks, c.omitted(p, f))
	}
	return all(checks...)
}

func (c compiler) omitted(p place, f format.Omitted) Check {
	text := f.Path + " is lost, because " + f.Reason
	if p.medium == Decoded {
		c.About(mapreduce.Lost, f.Path, text, 0)
		return nil
	}
	return inField(f.Index, c.counting(hasContent, c.labeled(mapreduce.Lost, f.Path, text)))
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

func isStringPointer(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.String
}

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
	return func(v reflect.Value) {
		for _, check := range checks {
			check(v)
		}
	}
}

func inField(index []int, check Check) Check {
	if check == nil {
		return nil
	}
	return func(v reflect.Value) {
		if field, err := v.FieldByIndexErr(index); err == nil { // not behind a nil pointer
			check(field)
		}
	}
}

func inTarget(check Check) Check {
	if check == nil {
		return nil
	}
	return func(v reflect.Value) {
		if !v.IsNil() {
			check(v.Elem())
		}
	}
}

func inElements(keys, values Check) Check {
	if keys == nil && values == nil {
		return nil
	}
	return func(v reflect.Value) {
		for key, value := range v.Seq2() {
			if keys != nil {
				keys(key)
			}
			if values != nil {
				values(value)
			}
		}
	}
}
