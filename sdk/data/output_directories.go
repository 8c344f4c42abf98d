package data

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"reflect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// maxOutputFiles limits the files of an export, whose list is a job's result. Each partition has an
// equal share, so that its task can check the limit before it writes.
const maxOutputFiles = 200_000

// divide sorts a partition's rows by directory, so that its files can be written one at a time.
func (o *output) divide(ctx context.Context, p partition) (export.Content, error) {
	sorter := export.NewSorter()
	content := export.Content{
		Write: func(i int, to io.Writer) error { return o.encode(p, sorter.Rows(i), to) },
		Free:  sorter.Free,
	}
	share := maxOutputFiles / p.Of
	err := o.eachRow(ctx, p, func(dir []byte, stored *spill.Cursor) error {
		if err := sorter.Add(dir, stored.Value); err != nil || len(sorter.Directories) <= share {
			return err
		}
		return sdk.Permanent(fmt.Errorf("a partition has rows for more than %d directories, its share of %d files: "+
			"choose columns with fewer values, or sort by them", share, maxOutputFiles))
	})
	if err != nil {
		return content, err
	}
	for _, dir := range sorter.Directories {
		content.Names = append(content.Names, dir+p.Name)
	}
	return content, sorter.Sort()
}

// eachRow calls visit for each row of a partition, with its directory and its record.
func (o *output) eachRow(ctx context.Context, p partition,
	visit func(dir []byte, stored *spill.Cursor) error,
) error {
	stated := []byte(p.Stated)
	row := reflect.New(o.row).Elem()
	value := row.Field(1).Addr().UnsafePointer()
	var dir []byte
	for c, err := range o.records(ctx, p) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil {
			err = o.values.Read(c.Value, value)
		}
		if err != nil {
			return p.table().unreadable(err)
		}
		if dir, err = o.directories.AppendPath(dir[:0], row); err != nil {
			return sdk.Permanent(fmt.Errorf("write to %s: %w", p.Folder, err))
		}
		if !bytes.HasPrefix(dir, stated) {
			return sdk.Permanent(fmt.Errorf("a row belongs in %s, but the job replaces only %s: "+
				"filter the rows, and replace each directory with a job of its own", dir, stated))
		}
		if err := visit(dir, c); err != nil {
			return err
		}
	}
	return nil
}
