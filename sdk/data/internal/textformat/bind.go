package textformat

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// binding maps the columns of a file to the fields of a record type.
type binding struct {
	names       []string
	columns     []column       // those that are read
	fields      []format.Field // of a struct, as chosen for this file
	asMap       bool
	unnamed     []int    // columns that a map cannot hold, so they must be empty
	duplicates  []string // names that are read and appear more than once
	directories *directories
}

type column struct {
	index int
	field format.Field // of a struct
	cell  format.Cell
}

// Read decodes the row into the zeroed record that v points to.
func (c *CSV) Read(v any) (err error) {
	if c.binding == nil {
		if c.binding, err = c.bind(reflect.TypeOf(v).Elem()); err != nil {
			return err
		}
	}
	b, record := c.binding, reflect.ValueOf(v).UnsafePointer()
	if err := c.check(b.names); err != nil {
		return err
	}
	if b.asMap {
		err = c.readMap(record)
	} else {
		row, bounds := c.row.text, c.row.bounds
		for i := range b.columns {
			column := &b.columns[i]
			text, quoted := row[bounds[column.index]+1:bounds[column.index+1]], false
			if c.row.spaced || c.row.isQuoted(column.index) {
				text, quoted = c.row.cell(column.index)
			}
			if err := column.cell(&c.Decoder, text, quoted, column.field.In(record)); err != nil {
				return b.cellError(column.index, err)
			}
		}
	}
	if err != nil || len(b.directories.all) == 0 {
		return err
	}
	return b.directories.fill(record)
}

func (b *binding) cellError(index int, err error) error {
	if err == format.ErrMixedScale {
		return fmt.Errorf("column %s: %w", columnName(b.names, index), err)
	}
	return &format.BadRecord{Column: columnName(b.names, index), Err: err}
}

func (c *CSV) readMap(record unsafe.Pointer) error {
	b := c.binding
	m := make(map[string]string, len(b.columns)+len(b.directories.all))
	*(*map[string]string)(record) = m
	value := new(string)
	for i := range b.columns {
		column := &b.columns[i]
		text, quoted := c.row.cell(column.index)
		*value = ""
		if err := column.cell(&c.Decoder, text, quoted, unsafe.Pointer(value)); err != nil {
			return &format.BadRecord{Column: columnName(b.names, column.index), Err: err}
		}
		m[b.names[column.index]] = *value
	}
	for _, i := range b.unnamed {
		if text, _ := c.row.cell(i); len(text) > 0 {
			err := errors.New("the column has a value but no name: set ReadOptions.Columns, or SkipLines if the header is not the first line")
			return &format.BadRecord{Column: columnName(b.names, i), Err: err}
		}
	}
	return nil
}

// HeaderError is a mismatch between a file's header and the record type. It applies to the whole
// file, not to one row.
type HeaderError struct{ error }

func (c *CSV) bind(record reflect.Type) (_ *binding, err error) {
	b := &binding{names: c.names}
	switch {
	case record.Kind() == reflect.Struct:
		err = b.bindStruct(c.source.Name(), record)
		for _, f := range format.UnreadableBeside(record, b.fields) {
			if err == nil && len(b.find(f.Name)) > 0 {
				err = f.NotRead()
			}
		}
		if err != nil { // the encoding may be why no name matches
			err = cmp.Or(c.Decoder.CheckText(c.header), err)
		}
	case !record.ConvertibleTo(textMap):
		err = fmt.Errorf("a CSV row is read into a struct or a map[string]string, not into %v", record)
	case len(c.names) == 0:
		err = errors.New("a map needs column names: set ReadOptions.Columns")
	case c.titled && len(c.Decoder.Columns) == 0:
		err = errors.New("the first line has no delimiter, but the following lines do: set ReadOptions.SkipLines if it is a title, or else Delimiter")
	default:
		b.bindMap(c.source.Name(), record)
		err = c.Decoder.CheckText([]byte(strings.Join(c.names, ",")))
	}
	if err == nil && len(b.duplicates) > 0 {
		err = fmt.Errorf("the header has column %.200s more than once: "+
			"give the columns distinct names with ReadOptions.Columns", b.duplicates[0])
	}
	if err != nil {
		return nil, HeaderError{err}
	}
	return b, nil
}

func (b *binding) bindMap(path string, record reflect.Type) {
	b.asMap = true
	count := make(map[string]int, len(b.names))
	for _, name := range b.names {
		count[name]++
	}
	cell := format.CellOf(record.Elem())
	for i, name := range b.names {
		switch {
		case count[name] == 1:
			b.columns = append(b.columns, column{index: i, cell: cell})
		case name == "":
			b.unnamed = append(b.unnamed, i)
		default:
			b.duplicates = append(b.duplicates, name)
		}
	}
	b.directories = directoriesOf(path, record, func(name string) bool { return count[name] > 0 })
}

func (b *binding) bindStruct(path string, record reflect.Type) error {
	fields := format.Fields(record)
	if len(b.names) == 0 { // no header: the columns are the fields that no directory fills
		partition := format.PartitionOf(path)
		for _, f := range fields {
			if partition.Find(f.Name) == nil {
				b.names = append(b.names, f.Name)
			}
		}
		b.watchPositions(record)
	} else {
		fields = b.chooseFields(path, record)
	}
	repeated := b.bindRepeated(record)
	b.fields = slices.Concat(fields, repeated)
	b.directories = directoriesOf(path, record, func(name string) bool {
		replaced := !slices.ContainsFunc(fields, func(f format.Field) bool { return f.Name == name })
		return replaced || len(b.find(name)) > 0
	})
	var missing, optional []string
	for _, f := range fields {
		switch found := b.find(f.Name); {
		case format.Covers(repeated, f.Index):
		case len(found) > 1:
			b.duplicates = append(b.duplicates, f.Name)
		case len(found) == 1:
			b.columns = append(b.columns, column{index: found[0], field: f, cell: format.FieldCell(f)})
		case b.directories.has(f.Name):
		case f.Optional:
			optional = append(optional, f.Name)
		default:
			missing = append(missing, f.Name)
		}
	}
	if len(optional) == len(fields) && len(repeated) == 0 { // every record would be empty
		missing = optional
	}
	if len(missing) > 0 {
		return fmt.Errorf("the header has no column %s: its columns are %.60q; see ReadOptions.Delimiter, SkipLines and NoHeader",
			strings.Join(missing, ", "), b.names[:min(len(b.names), 50)])
	}
	if len(fields) == 0 && format.Opaque(record) {
		return fmt.Errorf("%v has no exported fields", record)
	}
	slices.SortStableFunc(b.columns, func(x, y column) int { return x.index - y.index })
	return nil
}

// find returns the columns with exactly the given name, or else those that differ in case.
func (b *binding) find(name string) []int {
	var exact, folded []int
	for i, title := range b.names {
		title = strings.TrimSpace(title)
		if title == name {
			exact = append(exact, i)
		} else if strings.EqualFold(title, name) {
			folded = append(folded, i)
		}
	}
	if len(exact) > 0 {
		return exact
	}
	return folded
}
