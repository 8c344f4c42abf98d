// Package parquet adds Parquet input to sdk/data. [Rows] returns the source:
//
//	orders := parquet.Rows[Order]("orders/*.parquet")
//
// Workers must import this package too. Binaries that do not import it do not link the Parquet
// library.
package parquet

import (
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/parquet-go/parquet-go"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

const name = "parquet"

func init() { data.RegisterFormat(name, open) }

// Rows returns a source of the rows of Parquet files. A file can be split across as many tasks as
// it has row groups.
//
// T is a struct. As in data.CSV, columns are matched to fields by JSON name, or else by field name,
// ignoring case. A struct tag of github.com/parquet-go/parquet-go takes precedence. Only matched
// columns are read. A missing column is an error unless the field is omitempty, and null becomes
// the zero value.
func Rows[T any](pattern string) data.Source[T] { return data.Formatted[T](name, pattern) }

// batch is how many rows are unpacked at once.
const batch = 128

type reader struct {
	groups []parquet.RowGroup
	left   int64 // rows that Next has not gone to
	schema *parquet.Schema
	of     reflect.Type // for which schema is
	// decimals are fields whose columns have whole numbers of a small unit.
	decimals []decimal
	rows     parquet.Rows // of the group that is being read
	buf      []parquet.Row
	some     []parquet.Row // of buf, that are still to be read
}

func open(file io.ReaderAt, size, from, end int64) (data.Rows, error) {
	f, err := parquet.OpenFile(file, size, &parquet.FileConfig{
		SkipPageIndex: true, SkipBloomFilters: true, ReadBufferSize: 1 << 20, ReadMode: parquet.ReadModeSync,
	})
	if err != nil {
		return nil, sdk.Permanent(fmt.Errorf("this is no Parquet file, or a damaged one: %w", err))
	}
	r := &reader{buf: make([]parquet.Row, batch)}
	for i, group := range f.RowGroups() {
		if at := place(f, i); from <= at && at < end {
			r.groups = append(r.groups, group)
			r.left += group.NumRows()
		}
	}
	return r, nil
}

// place is where a row group begins in its file.
func place(f *parquet.File, group int) int64 {
	columns := f.Metadata().RowGroups[group].Columns
	if len(columns) == 0 {
		return 0
	}
	first := columns[0].MetaData
	if first.DictionaryPageOffset > 0 {
		return min(first.DictionaryPageOffset, first.DataPageOffset)
	}
	return first.DataPageOffset
}

func (r *reader) Next() (bool, error) {
	if r.left == 0 {
		return false, nil
	}
	r.left--
	return true, nil
}

func (r *reader) Read(v any) error {
	if of := reflect.TypeOf(v).Elem(); r.of != of {
		if err := r.prepare(of); err != nil {
			return err
		}
	}
	for len(r.some) == 0 {
		if err := r.fill(); err != nil {
			return err
		}
	}
	row := r.some[0]
	r.some = r.some[1:]
	if err := r.schema.Reconstruct(v, row); err != nil {
		return err
	}
	for _, d := range r.decimals {
		field := reflect.ValueOf(v).Elem().FieldByIndex(d.field)
		field.SetFloat(field.Float() / d.unit)
	}
	return nil
}

// fill reads the next rows.
func (r *reader) fill() error {
	if r.rows == nil {
		if len(r.groups) == 0 {
			return io.ErrUnexpectedEOF
		}
		conversion, err := parquet.Convert(r.schema, r.groups[0].Schema())
		if err != nil {
			return err
		}
		r.rows = parquet.ConvertRowGroup(r.groups[0], conversion).Rows()
		r.groups = r.groups[1:]
	}
	n, err := r.rows.ReadRows(r.buf)
	r.some = r.buf[:n]
	if errors.Is(err, io.EOF) {
		err = r.rows.Close()
		r.rows = nil
	}
	return err
}

func (r *reader) Close() error {
	if r.rows == nil {
		return nil
	}
	return r.rows.Close()
}

func (r *reader) prepare(of reflect.Type) error {
	if of.Kind() != reflect.Struct {
		return fmt.Errorf("a row of a Parquet file goes into a struct, and not into %v", of)
	}
	if len(r.groups) == 0 {
		return io.ErrUnexpectedEOF
	}
	var err error
	r.of = of
	r.schema, r.decimals, err = match(of, r.groups[0].Schema())
	return err
}
