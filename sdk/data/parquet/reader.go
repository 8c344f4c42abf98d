package parquet

import (
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/parquet-go/parquet-go"
	meta "github.com/parquet-go/parquet-go/format"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// reader assembles records from only the columns that they need. The Parquet library decodes the
// values, but types and nesting are resolved here, because the library's conversions silently lose
// values.
type reader struct {
	source    io.ReaderAt
	file      *parquet.File
	root      *node
	groups    []rowGroup // not yet started
	current   int        // index of the row group in the file
	started   bool       // whether the cursors are on that row group
	left      int64      // its rows after the current one
	row       int64
	partition format.Partition

	decode  decoder // compiled by the first Read, which tells the record's type
	cursors []*cursor
	bad     *format.BadRecord // the first bad value of the current row

	fillings []filling // for Report
}

type rowGroup struct {
	index        int
	before, rows int64
}

// failure is the panic value with which a cursor aborts reading a damaged file.
type failure struct{ error }

// recoverFailure turns a panic into *err. Besides failure, it handles the library's panics on some
// damaged files.
func recoverFailure(err *error) {
	switch cause := recover().(type) {
	case nil:
	case failure:
		*err = cause.error
	default:
		*err = fmt.Errorf("cannot decode the Parquet file, which may be damaged: %v", cause)
	}
}

func open(file io.ReaderAt, size, from, end int64) (_ data.Rows, err error) {
	defer recoverFailure(&err)
	f, err := parquet.OpenFile(file, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, fmt.Errorf("found no Parquet file, or a damaged one: %w", err)
	}
	r := &reader{source: file, file: f, root: schemaOf(f)}
	var before int64
	for i, group := range f.Metadata().RowGroups {
		if group.NumRows == 0 {
			continue
		}
		at := offsetOf(&group)
		switch {
		case len(group.Columns) > 0 && group.Columns[0].FilePath != "":
			return nil, errors.New("this is a Parquet summary file: its rows are in other files")
		case at < 0 || at >= size || group.NumRows < 0: // no split would read it
			return nil, fmt.Errorf("the Parquet file is damaged: row group %d is outside the file", i+1)
		case from <= at && at < end:
			r.groups = append(r.groups, rowGroup{i, before, group.NumRows})
		}
		before += group.NumRows
	}
	return r, nil
}

// offsetOf returns the offset where a row group starts, which determines its split.
func offsetOf(group *meta.RowGroup) int64 {
	if len(group.Columns) == 0 {
		return 0
	}
	return startOf(&group.Columns[0].MetaData)
}

// SetPartition implements format.Partitioned.
func (r *reader) SetPartition(p format.Partition) { r.partition = p }

// Row implements format.Numbered.
func (r *reader) Row() int64 { return r.row }

func (r *reader) Next() (bool, error) {
	if r.left == 0 {
		if err := r.finishGroup(); err != nil || len(r.groups) == 0 {
			return false, err
		}
		next := r.groups[0]
		r.groups = r.groups[1:]
		r.current = next.index
		r.left, r.row = next.rows, next.before
	}
	r.left--
	r.row++
	return true, nil
}

// finishGroup checks that the columns had as many rows as the footer says.
func (r *reader) finishGroup() (err error) {
	defer recoverFailure(&err)
	for _, c := range r.cursors {
		if r.started && c.more() {
			c.fail(errors.New("it has more rows than its row group"))
		}
	}
	r.started = false
	return nil
}

func (r *reader) Read(v any) (err error) {
	defer recoverFailure(&err)
	record := reflect.ValueOf(v)
	if !r.started {
		if err := r.startGroup(record.Type().Elem()); err != nil {
			return err
		}
	}
	r.decode(record.UnsafePointer())
	if bad := r.bad; bad != nil {
		r.bad = nil
		return bad
	}
	return nil
}

func (r *reader) startGroup(record reflect.Type) (err error) {
	if r.decode == nil {
		if r.decode, err = r.compileRecord(record); err != nil {
			return err
		}
	}
	chunks := r.file.RowGroups()[r.current].ColumnChunks()
	for _, c := range r.cursors {
		chunk := &r.file.Metadata().RowGroups[r.current].Columns[c.leaf.column]
		previous := c.pages
		c.pages = openPages(r.source, &chunk.MetaData, chunks[c.leaf.column].Type(), c.leaf)
		if previous != nil {
			c.pages.buffers = previous.buffers
		}
		c.entry, c.end, c.dense = 0, 0, 0
	}
	r.started = true
	return nil
}

// reject records a bad value. The rest of the row is still read, so that the columns stay aligned.
func (r *reader) reject(n *node, err error) {
	if r.bad == nil {
		r.bad = &format.BadRecord{Column: n.path, Err: err}
	}
}

func (r *reader) Close() error { return nil }
