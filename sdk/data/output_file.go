package data

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"reflect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// records yields the rows of a partition.
func (o *output) records(ctx context.Context, p partition) iter.Seq2[*spill.Cursor, error] {
	return p.table().converted(ctx, o.keys, o.values)
}

func noRecords(func(*spill.Cursor, error) bool) {}

// contentOf returns the files of a partition.
func (o *output) contentOf(p partition) export.Partition {
	return func(ctx context.Context) (export.Content, error) {
		if o.directories != nil && p.Name != export.SkippedName {
			return o.divide(ctx, p)
		}
		write := func(_ int, to io.Writer) error { return o.writeFile(ctx, p, o.records(ctx, p), to) }
		return export.Content{Names: []string{p.Name}, Write: write}, nil
	}
}

// writeFile writes the content of one file.
func (o *output) writeFile(ctx context.Context, p partition, records iter.Seq2[*spill.Cursor, error],
	to io.Writer,
) error {
	switch {
	case p.Name == export.SkippedName:
		return copySkipped(ctx, p, to)
	case o.copiesLines(p):
		return o.writeLines(ctx, p, to)
	}
	return o.encode(p, records, to)
}

// encode writes records in the output's layout.
func (o *output) encode(p partition, records iter.Seq2[*spill.Cursor, error], to io.Writer) error {
	file, err := o.newRowEncoder(to)
	if err != nil {
		return err
	}
	row := reflect.New(o.row).Elem()
	key, value := row.Field(0).Addr().UnsafePointer(), row.Field(1).Addr().UnsafePointer()
	keys, values := o.keys, o.values
	if o.layout.HasCells() { // their writers keep nothing of a row
		keys, values = keys.Borrowing(), values.Borrowing()
	}
	for c, err := range records {
		if err == nil && !o.plain {
			err = keys.Read(c.Key, key)
		}
		if err == nil {
			err = values.Read(c.Value, value)
		}
		if err != nil {
			return p.table().unreadable(err)
		}
		storedKey := c.Key
		if o.directories != nil { // the sorter has replaced it
			storedKey = nil
		}
		if err := file.add(row, storedKey); err != nil {
			return err
		}
	}
	return file.close()
}

// rowEncoder writes rows in an output's layout.
type rowEncoder struct {
	output   *output
	rows     format.Writer
	buffered *bufio.Writer
	rest     reflect.Value // the row without its directory columns, if it has any
	n        int
}

func (o *output) newRowEncoder(to io.Writer) (_ *rowEncoder, err error) {
	e := &rowEncoder{output: o, buffered: bufio.NewWriterSize(to, 256<<10)}
	inFile := o.row
	if o.directories != nil {
		inFile = plainRow(o.directories.Rest)
		e.rest = reflect.New(inFile).Elem()
	}
	e.rows, err = export.RowWriter(e.buffered, o.layout, inFile)
	return e, sdk.Permanent(err)
}

// add writes a row. storedKey is its key in the table, for an error's message, and may be nil.
func (e *rowEncoder) add(row reflect.Value, storedKey []byte) error {
	e.n++
	inFile := row
	if columns := e.output.directories; columns != nil {
		columns.CopyRest(e.rest.Field(1), row)
		inFile = e.rest
	}
	err := e.rows.Write(inFile)
	if err == nil {
		return nil
	}
	if !codec.IsNoKey(row.Field(0).Type()) {
		return sdk.Permanent(fmt.Errorf("the row of %s: %w", describeKey(row.Field(0).Interface()), err))
	}
	if key := describeStoredKey(e.output.keys, storedKey); key != "" {
		return sdk.Permanent(fmt.Errorf("row %d, of %s: %w", e.n, key, err))
	}
	return sdk.Permanent(fmt.Errorf("row %d: %w", e.n, err))
}

func (e *rowEncoder) close() error { return cmp.Or(e.rows.Close(), e.buffered.Flush()) }

// copiesLines reports whether a partition's rows are the lines of its file, and need no decoding.
func (o *output) copiesLines(p partition) bool {
	return p.Lines && (o.layout == export.AsLines || export.Compressors[o.layout] != nil)
}

// linesOf returns a partition of a streaming job as a table.
func (o *output) linesOf(p partition) Stored {
	return Stored{Store: p.Store, Parts: p.Parts, Ordered: true, KeyType: o.keys.TypeName(), ValueType: codec.LineType}
}

// writeLines writes a partition of a streaming job.
func (o *output) writeLines(ctx context.Context, p partition, to io.Writer) error {
	lines := o.linesOf(p)
	if o.layout == export.AsLines {
		return lines.Print(ctx, to, AsLines, -1)
	}
	compressed, err := export.Compressors[o.layout](to)
	if err != nil {
		return err
	}
	return errors.Join(lines.Print(ctx, compressed, AsLines, -1), compressed.Close())
}

func copySkipped(ctx context.Context, p partition, to io.Writer) error {
	store, err := Open(p.Store)
	if err == nil {
		_, err = copyFrom(ctx, to, store, p.Skipped.File)
	}
	return err
}
