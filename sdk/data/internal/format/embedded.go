package format

import (
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// An export writes an embedded pointer as one column. Other tools write a column for each of its
// fields, and may have an unrelated column with the pointer's name. So a reader decides for each
// file, and keeps to the separate columns wherever they suffice.

// Header tells which columns a file has.
type Header struct {
	// Fills reports whether a column or a directory has a value for a field.
	Fills func(Field) bool
	// HasWhole reports whether a column has exactly the name of a field, and may hold all of it.
	HasWhole func(Field) bool
}

// IsEmbedded reports whether a column of an export holds a struct that Fields flattens.
func IsEmbedded(record reflect.Type, column Field) bool {
	f := structfield.Of(record.FieldByIndex(column.Index))
	return readRules.Flatten(f)
}

// Choose returns the fields to read from a file: the given ones, with embedded structs in place of
// their fields where the file has them whole. Such a struct is optional if all its fields are.
// unused has the embedded structs that have a column, but are not read from it.
func (h Header) Choose(record reflect.Type, fields []Field) (chosen, unused []Field) {
	written := Written(record)
	chosen = slices.Clone(fields)
	replaced := false
	for _, whole := range written {
		if !IsEmbedded(record, whole) || !h.HasWhole(whole) {
			continue
		}
		isPart := func(f Field) bool { return isWithin(f.Index, whole.Index) }
		var filled, missing, required, claimed bool
		for _, f := range chosen {
			if isPart(f) {
				filled = filled || h.Fills(f)
				missing = missing || (!f.Optional && !h.Fills(f))
				required = required || !f.Optional
			} else if strings.EqualFold(f.Name, whole.Name) {
				claimed = claimed || f.Name == whole.Name || !h.HasWhole(f)
			}
		}
		if partsSuffice := filled && !missing; partsSuffice || claimed {
			unused = append(unused, whole)
			continue
		}
		whole.Optional = !required
		chosen = append(slices.DeleteFunc(chosen, isPart), whole)
		replaced = true
	}
	if replaced {
		chosen = appendUncovered(chosen, record, written)
	}
	return chosen, append(unused, h.formerPointers(record, chosen)...)
}

// formerPointers returns the structs that are embedded by value, and of which the file has only a
// whole column, as if it was exported while they were pointers.
func (h Header) formerPointers(record reflect.Type, chosen []Field) []Field {
	embedded := columnsFor(record, writeRules.Select(record, structfield.Flattened))
	return slices.DeleteFunc(embedded, func(whole Field) bool {
		isRead := func(f Field) bool {
			return strings.EqualFold(f.Name, whole.Name) || (isWithin(f.Index, whole.Index) && h.Fills(f))
		}
		return !h.HasWhole(whole) || slices.ContainsFunc(chosen, isRead)
	})
}

// appendUncovered appends the fields that only the fields of a replaced struct have hidden.
func appendUncovered(chosen []Field, record reflect.Type, written []Field) []Field {
	for i, f := range written {
		isRival := func(other Field) bool { return other.Name == f.Name }
		hasRival := slices.ContainsFunc(slices.Concat(chosen, written[:i], written[i+1:]), isRival)
		if !hasRival && !IsEmbedded(record, f) && !Covers(chosen, f.Index) {
			f.Optional = true
			chosen = append(chosen, f)
		}
	}
	return chosen
}

// UnusedColumn returns the error for an embedded struct that a file has whole, but that is not read so.
func UnusedColumn(record reflect.Type, whole Field) error {
	const reason = "its fields are expected in columns of their own: name the embedded struct"
	return Omitted{Path: PathOf(record, whole.Index), Reason: reason}.NotRead()
}
