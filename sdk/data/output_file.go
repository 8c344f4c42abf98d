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
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// partFile is the result of a task that writes a file. For older releases it is a File.
type partFile struct {
	File
	Receipt export.Receipt `json:"receipt,omitzero" fanfold:"shapeless"`
	// Noticed is for mrstats.ExportNotices.
	Noticed map[string]int64 `json:"noticed,omitempty" fanfold:"shapeless"`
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

// writeFile writes the file p.Name atomically. A part must be marked first.
func (o *output) writeFile(ctx context.Context, d export.Destination, p partition,
	records iter.Seq2[*spill.Cursor, error],
) (_ partFile, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write %s: %w", store.PathIn(p.Folder, export.Published(p.Name)), err)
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
	case p.Lines && (o.layout == export.AsLines || export.Compressors[o.layout] != nil): // nothing needs decoding
		err = o.writeLines(ctx, p, counted)
	default:
		err = o.encode(ctx, p, records, counted)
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

// encode writes records in the output's layout.
func (o *output) encode(ctx context.Context, p partition, records iter.Seq2[*spill.Cursor, error],
	counted *countedWriter,
) error {
	to := bufio.NewWriterSize(counted, 256<<10)
	row := reflect.New(o.row).Elem()
	key, value := row.Field(0).Addr().UnsafePointer(), row.Field(1).Addr().UnsafePointer()
	inFile := row
	if o.directories != nil {
		inFile = reflect.New(plainRow(o.directories.Rest)).Elem()
	}
	rows, err := export.RowWriter(to, o.layout, inFile.Type())
	if err != nil {
		return sdk.Permanent(err)
	}
	keys, values := o.keys, o.values
	if o.layout.HasCells() { // their writers keep nothing of a row
		keys, values = keys.Borrowing(), values.Borrowing()
	}
	check := o.checkRows(ctx)
	n := 0
	for c, err := range records {
		n++
		if err == nil && !o.plain {
			err = keys.Read(c.Key, key)
		}
		if err == nil {
			err = values.Read(c.Value, value)
		}
		if err != nil {
			return p.table().unreadable(err)
		}
		if o.directories != nil {
			o.directories.CopyRest(inFile.Field(1), row)
		}
		switch err := rows.Write(inFile); {
		case counted.err != nil:
			return counted.err
		case err != nil && o.plain:
			return sdk.Permanent(fmt.Errorf("row %d: %w", n, err))
		case err != nil:
			return sdk.Permanent(fmt.Errorf("the row of key %.100q: %w", fmt.Sprint(row.Field(0).Interface()), err))
		case check != nil:
			check(row)
		}
	}
	return cmp.Or(rows.Close(), to.Flush())
}

// writeLines writes a partition of a streaming job.
func (o *output) writeLines(ctx context.Context, p partition, to io.Writer) error {
	lines := Stored{
		Store: p.Store, Parts: p.Parts, Ordered: true, KeyType: o.keys.TypeName(), ValueType: codec.LineType,
	}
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
