package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Format opens a file in a custom input format. It returns the rows that start, or whose row group
// starts, in the byte range [from, end), so that several tasks can share one file.
type Format func(file io.ReaderAt, size, from, end int64) (Rows, error)

// Rows iterates over the rows of a file.
type Rows interface {
	// Next advances to the next row. It returns false at the end.
	Next() (bool, error)
	// Read decodes the current row into v, a pointer to the Source's record type.
	Read(v any) error
	Close() error
}

var (
	formatsMu sync.Mutex
	formats   = map[string]Format{}
)

// RegisterFormat registers an input format under a name. A format's package calls it on import, so
// workers must import that package too.
func RegisterFormat(name string, open Format) {
	formatsMu.Lock()
	defer formatsMu.Unlock()
	formats[name] = open
}

// Formatted returns a source of the rows of files in a registered format.
func Formatted[T any](format, pattern string) Source[T] { return source[T](format, pattern) }

func formatOf(name string) Format {
	formatsMu.Lock()
	defer formatsMu.Unlock()
	return formats[name]
}

// formatted reads a piece of such a file.
type formatted struct {
	Rows
	file io.Closer
	path string
	size int64
	n    int
}

func openFormatted(ctx context.Context, p *piece) (*formatted, error) {
	open := formatOf(p.Format)
	if open == nil {
		return nil, sdk.Permanent(fmt.Errorf("format %q of an input is not known to this worker: import the package that registers it, such as sdk/data/%[1]s", p.Format))
	}
	file, size, err := openRandom(ctx, p.Path)
	if err != nil {
		return nil, cannotRead(ctx, p.Path, err)
	}
	rows, err := open(file, size, p.From, p.From+p.Size)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", p.Path, err), file.Close())
	}
	if partitioned, ok := rows.(format.Partitioned); ok {
		partitioned.SetPartition(format.PartitionOf(p.Path))
	}
	return &formatted{Rows: rows, file: file, path: p.Path, size: p.Size}, nil
}

func (f *formatted) next() (bool, error) {
	f.n++
	more, err := f.Next()
	if err != nil {
		err = fmt.Errorf("%s: %w", f.place(), err)
	}
	return more, err
}

func (f *formatted) place() string {
	if numbered, ok := f.Rows.(format.Numbered); ok {
		return fmt.Sprintf("%s, row %d", f.path, numbered.Row())
	}
	return fmt.Sprintf("%s, row %d of its part", f.path, f.n)
}

func (f *formatted) into(v any) error { return f.Read(v) }
func (f *formatted) read() int64      { return 0 }
func (f *formatted) close() error     { return errors.Join(f.Close(), f.file.Close()) }

// random reads a file from anywhere.
type random interface {
	io.ReaderAt
	io.Closer
}

func openRandom(ctx context.Context, path string) (random, int64, error) {
	where, name := splitAddress(path)
	if where == "" {
		file, err := os.Open(path)
		if err != nil {
			return nil, 0, err
		}
		info, err := file.Stat()
		if err != nil {
			return nil, 0, errors.Join(err, file.Close())
		}
		return file, info.Size(), nil
	}
	store, err := openStore(where)
	if err != nil {
		return nil, 0, err
	}
	for e, err := range store.List(ctx, name) {
		if err != nil {
			return nil, 0, err
		}
		if e.Name == name {
			return &ranges{ctx, store, name, e.Size}, e.Size, nil
		}
	}
	return nil, 0, fmt.Errorf("%s: %w", path, fs.ErrNotExist)
}

// ranges reads a file of a store, a range in each call.
type ranges struct {
	ctx   context.Context
	store Store
	name  string
	size  int64
}

func (r *ranges) ReadAt(to []byte, from int64) (int, error) {
	if from >= r.size {
		return 0, io.EOF
	}
	part, err := r.store.Read(r.ctx, r.name, from, min(int64(len(to)), r.size-from))
	if err != nil {
		return 0, err
	}
	n, err := io.ReadFull(part, to[:min(int64(len(to)), r.size-from)])
	if err == nil && n < len(to) {
		err = io.EOF
	}
	return n, errors.Join(err, part.Close())
}

func (r *ranges) Close() error { return nil }
