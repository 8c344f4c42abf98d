package parquet

import (
	"errors"
	"fmt"
	"io"
	"reflect"

	"github.com/parquet-go/parquet-go"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const (
	// A row group is buffered in memory, and is the unit by which readers split a file.
	rowGroupBytes = 64 << 20
	rowGroupRows  = 1 << 20
	// Values are handed to the library in batches of this size.
	batchBytes = 256 << 10
)

// writer splits rows into columns of values with definition and repetition levels.
type writer struct {
	//lint:ignore SA1019 the schema is known only at run time, and values are written by column
	file    *parquet.Writer
	encode  encoder
	columns [][]parquet.Value // the current batch
	parents []reflect.Type    // the types being compiled, to detect recursion

	batched, bytes, rows int // bytes in the batch; bytes and rows in the row group
}

// levels is the position of a value in its row.
type levels struct {
	def, rep int
	depth    int // number of lists around it
}

// encoder appends a value to its columns. If it fails, the file must be discarded.
type encoder func(v reflect.Value, at levels) error

func newWriter(to io.Writer, columns []format.Field) (format.Writer, error) {
	w := new(writer)
	root, encode, err := w.compileFields(columns)
	if err != nil {
		return nil, err
	}
	w.encode = encode
	w.file = parquet.NewWriter(to, parquet.NewSchema("row", root),
		parquet.Compression(&parquet.Snappy), parquet.DataPageVersion(1),
		parquet.DefaultEncoding(&parquet.Plain), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	return w, nil
}

func (w *writer) Write(row reflect.Value) error {
	if err := w.encode(row, levels{}); err != nil {
		return err
	}
	w.rows++
	if w.batched < batchBytes {
		return nil
	}
	if err := w.flushBatch(); err != nil || (w.bytes < rowGroupBytes && w.rows < rowGroupRows) {
		return err
	}
	w.bytes, w.rows = 0, 0
	return w.file.Flush()
}

func (w *writer) flushBatch() error {
	for i, column := range w.file.ColumnWriters() {
		if len(w.columns[i]) == 0 {
			continue
		}
		if _, err := column.WriteRowValues(w.columns[i]); err != nil {
			return err
		}
		clear(w.columns[i])
		w.columns[i] = w.columns[i][:0]
	}
	w.bytes, w.batched = w.bytes+w.batched, 0
	return nil
}

func (w *writer) Close() error {
	if err := w.flushBatch(); err != nil {
		return err
	}
	return w.file.Close()
}

func (w *writer) add(column int, v parquet.Value, at levels) {
	w.columns[column] = append(w.columns[column], v.Level(at.rep, at.def, column))
	w.batched += 8
	if v.Kind() == parquet.ByteArray {
		w.batched += len(v.ByteArray())
	}
}

// absent returns a function that writes a null or an empty list to the columns from the given index
// to the current last one.
func (w *writer) absent(first int) func(levels) {
	end := len(w.columns)
	return func(at levels) {
		for column := first; column < end; column++ {
			w.add(column, parquet.NullValue(), at)
		}
	}
}

// orderedGroup keeps the order of a struct's fields, which parquet.Group would sort by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }

func (w *writer) compileFields(fields []format.Field) (parquet.Node, encoder, error) {
	group := orderedGroup{Group: parquet.Group{}}
	var encoders []encoder
	for _, f := range fields {
		if f.Tag.Get("parquet") == "-" {
			continue
		}
		tag, first := tagOf(f), len(w.columns)
		if group.Group[tag.name] != nil {
			return nil, nil, fmt.Errorf("two columns are named %s", tag.name)
		}
		n, encode, err := w.compile(f.Type, tag)
		if err != nil {
			return nil, nil, fmt.Errorf("column %s: %w", tag.name, err)
		}
		group.Group[tag.name] = n
		group.fields = append(group.fields, parquet.Group{tag.name: n}.Fields()[0])
		absent := w.absent(first)
		encoders = append(encoders, func(v reflect.Value, at levels) error {
			cell, err := v.FieldByIndexErr(f.Index)
			if err != nil && n.Optional() { // behind a nil embedded pointer
				absent(at)
				return nil
			} else if err != nil {
				cell = reflect.Zero(f.Type)
			}
			if err := encode(cell, at); err != nil {
				return fmt.Errorf("column %s: %w", tag.name, err)
			}
			return nil
		})
	}
	if len(encoders) == 0 {
		return nil, nil, errors.New("a struct without exported fields cannot be written to Parquet")
	}
	return group, func(v reflect.Value, at levels) error {
		for _, encode := range encoders {
			if err := encode(v, at); err != nil {
				return err
			}
		}
		return nil
	}, nil
}
