package textformat

import (
	"bytes"
	"reflect"
	"slices"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// An export has columns that format.Fields lacks: embedded pointers, as JSON, and hidden fields.

// chooseFields returns the fields that a file with column names fills.
func (b *binding) chooseFields(path string, record reflect.Type) []format.Field {
	partition := format.PartitionOf(path)
	header := format.Header{
		Fills:    func(f format.Field) bool { return len(b.find(f.Name)) > 0 || partition.Find(f.Name) != nil },
		HasWhole: func(f format.Field) bool { return slices.Contains(b.names, f.Name) },
	}
	fields, unused := header.Choose(record, format.Fields(record))
	for _, whole := range unused {
		b.watch(slices.Index(b.names, whole.Name), record, whole)
	}
	return fields
}

// watchPositions watches the columns in which an export without a header has embedded structs.
func (b *binding) watchPositions(record reflect.Type) {
	written := format.Written(record)
	for i, f := range written {
		if len(written) == len(b.names) && format.IsEmbedded(record, f) {
			b.watch(i, record, f)
		}
	}
}

// watch fails if a column that is not read as an embedded struct turns out to hold one.
func (b *binding) watch(index int, record reflect.Type, whole format.Field) {
	cell := func(_ *format.Decoder, text []byte, _ bool, _ unsafe.Pointer) error {
		if bytes.HasPrefix(text, []byte(`{"`)) || string(text) == "{}" {
			return format.UnusedColumn(record, whole)
		}
		return nil
	}
	b.columns = append(b.columns, column{index: index, cell: cell})
}

// bindRepeated binds the columns with one name by their positions, if the header ends with the
// columns of an export of the record. Those of a key come before. It returns the fields it has
// bound.
func (b *binding) bindRepeated(record reflect.Type) (bound []format.Field) {
	written := format.Written(record)
	first := len(b.names) - len(written)
	isNamed := func(name string, f format.Field) bool { return name == f.Name }
	if first < 0 || !slices.EqualFunc(b.names[first:], written, isNamed) {
		return nil
	}
	for i, f := range written {
		if found := b.find(f.Name); len(found) > 1 && found[0] >= first && !format.IsEmbedded(record, f) {
			b.columns = append(b.columns, column{index: first + i, field: f, cell: format.FieldCell(f)})
			bound = append(bound, f)
		}
	}
	return bound
}
