package textformat

import (
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// directories fills records from the Hive-style directories of their file.
type directories struct {
	record  reflect.Type
	all     []directory
	decoder format.Decoder // without the file's options, which do not apply to its path
}

type directory struct {
	*format.Directory
	field format.Field // of a struct
	cell  format.Cell
}

// directoriesOf returns the Hive-style directories of path that supply fields of the record type.
// It omits those for which the file has a column.
func directoriesOf(path string, record reflect.Type, inFile func(name string) bool) *directories {
	d := &directories{record: record}
	partition := format.PartitionOf(path)
	switch {
	case len(partition) == 0:
	case record.Kind() == reflect.Struct:
		for _, f := range format.Fields(record) {
			if dir := partition.Find(f.Name); dir != nil && !inFile(f.Name) {
				d.all = append(d.all, directory{dir, f, format.FieldCell(f)})
			}
		}
	case record.ConvertibleTo(textMap), record.ConvertibleTo(anyMap):
		for i := range partition {
			if !inFile(partition[i].Name) {
				d.all = append(d.all, directory{Directory: &partition[i]})
			}
		}
	}
	return d
}

var (
	textMap = reflect.TypeFor[map[string]string]()
	anyMap  = reflect.TypeFor[map[string]any]()
)

func (d *directories) has(name string) bool {
	for i := range d.all {
		if d.all[i].field.Name == name {
			return true
		}
	}
	return false
}

// fill converts the values again for each record, so that no two records share a pointer.
func (d *directories) fill(record unsafe.Pointer) error {
	for i := range d.all {
		switch dir := &d.all[i]; {
		case dir.cell != nil:
			if err := dir.Store(&d.decoder, dir.cell, dir.field.In(record)); err != nil {
				return err
			}
		case d.record.Elem().Kind() == reflect.String:
			put(record, dir.Name, dir.Value)
		case dir.Null:
			put[any](record, dir.Name, nil)
		default:
			put[any](record, dir.Name, dir.Value)
		}
	}
	return nil
}

func put[V any](record unsafe.Pointer, name string, value V) {
	m := (*map[string]V)(record)
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[name] = value
}
