package data

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	// maxMerged is how many files are merged at once.
	maxMerged = 256
	// maxLoaded is the size of the largest extent that is read at once, which frees its connection.
	maxLoaded = 32 << 10
)

// extent describes consecutive buckets of a file, which it numbers from 1. Its bucket 0 stands for
// everything before them.
type extent Part

// extentOf returns the buckets [from, to) of a file.
func extentOf(p *Part, from, to int) extent {
	e := extent(*p)
	e.Sizes = append([]int64{sum(p.Sizes[:from])}, p.Sizes[from:to]...)
	e.Rows = append([]int64{0}, p.Rows[min(from, len(p.Rows)):min(to, len(p.Rows))]...)
	return e
}

// loaded is an extent in memory.
type loaded struct{ bytes.Buffer }

func (*loaded) Close() error { return nil }

// open returns a cursor before the extent's first bucket.
func (e extent) open(ctx context.Context, store Store) (_ *spill.Cursor, err error) {
	size, memory := sum(e.Sizes[1:]), new(loaded)
	var file io.ReadCloser = memory
	if size > 0 {
		file, err = store.Read(ctx, e.Name, e.Sizes[0], size)
	}
	if err == nil && size > 0 && size <= maxLoaded {
		memory.Grow(int(size) + bytes.MinRead)
		_, err = memory.ReadFrom(file)
		_ = file.Close()
		file = memory
	}
	if err != nil {
		return nil, &spill.FileError{Name: e.Name, Err: fmt.Errorf("open %s: %w", e.Name, err)}
	}
	return spill.NewCursor(file, spill.Part(e), 0, 1), nil
}

// openExtents returns a merger over the earlier cursors and the extents, in that order.
func openExtents(
	ctx context.Context, blobs Store, earlier []*spill.Cursor, all []extent, adapt codec.Adapter,
) (*spill.Merger, error) {
	cursors := make([]*spill.Cursor, len(all))
	err := store.Concurrently(len(all), func(i int) (err error) {
		cursors[i], err = all[i].open(ctx, blobs)
		return err
	})
	if err != nil {
		_ = spill.NewMerger(slices.DeleteFunc(cursors, func(c *spill.Cursor) bool { return c == nil })).Close()
		return nil, err
	}
	for i, c := range cursors {
		c.Number = len(earlier) + i
		adapt(c)
	}
	return spill.NewMerger(append(earlier, cursors...)), nil
}

// mergeExtents is openExtents for any number of extents with equally many buckets. It first merges
// as few of them into temporary files as leaves maxMerged. The caller must call done, even after an
// error.
func mergeExtents(
	ctx context.Context, store Store, all []extent, adapt codec.Adapter,
) (m *spill.Merger, done func(), err error) {
	var files []*spill.File
	var merged []*spill.Cursor
	done = func() {
		if m != nil {
			_ = m.Close()
		}
		for _, f := range files {
			f.Remove()
		}
	}
	all = slices.DeleteFunc(slices.Clone(all), func(e extent) bool { return sum(e.Sizes[1:])+sum(e.Rows) == 0 })
	for len(all) > 1 && len(merged)+len(all) > maxMerged {
		n := min(len(all), maxMerged, len(merged)+len(all)-maxMerged+1)
		file, err := spill.NewFile(func(w *spill.Writer) error { return copyExtents(ctx, store, all[:n], adapt, w) })
		if err != nil {
			return nil, done, err
		}
		files = append(files, file)
		c, err := file.Cursor(len(merged))
		if err != nil {
			return nil, done, err
		}
		merged, all = append(merged, c), all[n:]
	}
	m, err = openExtents(ctx, store, merged, all, adapt)
	return m, done, err
}

func copyExtents(ctx context.Context, store Store, all []extent, adapt codec.Adapter, to *spill.Writer) error {
	m, err := openExtents(ctx, store, nil, all, adapt)
	if err != nil {
		return err
	}
	defer m.Close()
	return m.WriteBuckets(to, len(all[0].Sizes)-1, spill.CopyRecords)
}
