package fieldloss

import (
	"math/big"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Readers honor some tags and types that writers do not. A round trip hides most of that, but other
// programs get something else than what was read.

func (m Medium) isFile() bool { return m != Stored && m != Passed }

func always(reflect.Value) bool { return true }

var ratType = reflect.TypeFor[big.Rat]()

func isFraction(v reflect.Value) bool {
	r, _ := reflect.TypeAssert[big.Rat](v)
	return !r.IsInt()
}

// jsonName checks for a name in a tag that encoding/json rejects.
func jsonName(p place, tag reflect.StructTag) Check {
	name := structfield.ParseTag(tag).Name
	isJSON := p.medium == JSON || p.medium == Passed
	if !isJSON || structfield.JSON.Name(name) == name {
		return nil
	}
	return when(always, p.name, "cannot be written as "+name+", a name that encoding/json rejects: remove its symbols")
}

// unit checks for a scale or a unit of time that the medium does not record.
func unit(p place, tag format.ParquetTag) Check {
	t := scalarOf(p.typ)
	if !p.medium.isFile() || format.HasMarshaler(t) {
		return nil
	}
	isInteger := reflect.Int <= t.Kind() && t.Kind() <= reflect.Uintptr
	isDuration := t == reflect.TypeFor[time.Duration]()
	isCell := p.medium == CSV || p.medium == Lines
	switch {
	case tag.Decimal && format.IsBytes(t):
		return when(hasContent, p.name, "would be written as bytes, not as a decimal: use an integer or a string")
	case !isInteger:
	case tag.Scaled() && isCell && (p.typ == t || p.typ == reflect.PointerTo(t)): // its writer knows the tag
	case tag.Scaled() && p.medium != Parquet:
		return when(hasContent, p.name, "would be written without its decimal point, as 1234 for 12.34: "+
			"write CSV or Parquet, or a field without the decimal tag")
	case p.medium != Parquet:
	case isDuration && tag.Unit > time.Nanosecond:
		return when(hasContent, p.name, "would be written in nanoseconds, but read in its tag's unit: remove the tag")
	case !isDuration && tag.Unit != 0:
		return when(hasContent, p.name, "would be written as a plain integer, not as a time: use time.Time")
	}
	return nil
}

// scalarOf returns the type within pointers and lists, to which a field's tag applies.
func scalarOf(t reflect.Type) reflect.Type {
	const maxDepth = 8 // a list type can be its own element
	for range maxDepth {
		isList := t.Kind() == reflect.Slice || t.Kind() == reflect.Array
		isWrapper := isList || t.Kind() == reflect.Pointer
		if !isWrapper || format.IsBytes(t) {
			break
		}
		t = t.Elem()
	}
	return t
}
