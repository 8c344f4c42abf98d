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

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// partFile is the result of a task that writes a file. For older releases it is a File.
type partFile struct {
	File
	Receipt export.Receipt `json:"receipt,omitzero" fanfold:"shapeless"`
	// Noticed is for mapreduce.ExportNotices.
	Noticed map[string]int64 `json:"noticed,omitempty" fanfold:"shapeless"`
	// Checked is set, instead of the rest, by a check.
	Checked bool `json:"checked,omitempty" fanfold:"shapeless"`
}

func filesOf(parts []partFile) []File {
	files := make([]File, len(parts))
	for i, part := range parts {
		files[i] = part.File
	}
	return files
}

// records yields the rows of a partition.
func (o *output) records(ctx context.Context, p partition) iter.Seq2[*spill.Cursor, error] {
	return p.table().converted(ctx, o.keys, o.values)
}

// writeError adds the final name of a file to an error.
func writeError(folder, name string, err error) error {
	return fmt.Errorf("write %s: %w", store.PathIn(folder, export.Published(name)), err)
}

// writeFile writes the file p.Name atomically. A part must be marked first.
func (o *output) writeFile(ctx context.Context, d export.Destination, p partition,
	records iter.Seq2[*spill.Cursor, error],
) (_ partFile, err error) {
	defer func() {
		if err != nil {
			err = writeError(p.Folder, p.Name, err)
		}
	}()
	if export.HiddenExtension(p.Name) != "" && d.Turn == "" { // a turn protects staged files too
		if err := d.Claim.Stage(ctx); err != nil {
			return partFile{}, err
		}
	}
	file, err := store.CreateDurable(ctx, d.Store, p.Name)
	if err != nil {
		return partFile{}, err
	}
	defer file.Abort()
	counted := &countedWriter{ctx: ctx, to: file}
	tagger, isTagged := file.(store.Tagger)
	sum := xxhash.New()
	if isTagged {
		counted.to = io.MultiWriter(file, sum)
	}
	switch {
	case p.Skipped.Skipped > 0:
		err = copySkipped(ctx, p, counted)
	case o.copiesLines(p):
		err = o.writeLines(ctx, p, counted)
	default:
		err = o.encode(p, records, counted, nil)
	}
	if err != nil {
		return partFile{}, err
	}
	written := partFile{File: newFile(store.PathIn(p.Folder, p.Name), counted.size)}
	written.Skipped = p.Skipped.Skipped
	err = d.Commit(ctx, p.Name, file)
	if isTagged {
		written.Receipt = export.Receipt{ETag: tagger.ETag(), Sum: sum.Sum64()}
	}
	return written, err
}

// encode writes records in the output's layout. notices may be nil.
func (o *output) encode(p partition, records iter.Seq2[*spill.Cursor, error], to *countedWriter,
	notices fieldloss.Check,
) error {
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
		if notices != nil {
			notices(row)
		}
	}
	return file.close()
}

// rowEncoder writes rows in an output's layout.
type rowEncoder struct {
	output   *output
	rows     format.Writer
	buffered *bufio.Writer
	counted  *countedWriter
	rest     reflect.Value // the row without its directory columns, if it has any
	n        int
}

func (o *output) newRowEncoder(to *countedWriter) (_ *rowEncoder, err error) {
	e := &rowEncoder{output: o, buffered: bufio.NewWriterSize(to, 256<<10), counted: to}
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
	if e.counted.err != nil || err == nil {
		return e.counted.err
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

// countedWriter counts the bytes written and fails once ctx is done. It records the error, so that
// a failure of the store can be told from a row that cannot be encoded.
type countedWriter struct {
	ctx  context.Context
	to   io.Writer
	size int64
	err  error
}

func (w *countedWriter) Write(b []byte) (n int, _ error) {
	if w.err = context.Cause(w.ctx); w.err == nil {
		n, w.err = w.to.Write(b)
	}
	w.size += int64(n)
	return n, w.err
}
