package data

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk/data/internal/store"
	"github.com/fanfold/fanfold/sdk/data/internal/textformat"
)

type pieceKey struct{}

// InputFile returns the file that a mapper's current record comes from. ctx must be the mapper's.
// It returns the zero File for the records of a [List] or a table.
func InputFile(ctx context.Context) File {
	p, _ := ctx.Value(pieceKey{}).(*piece)
	if p == nil || p.Path == "" || p.Part != nil {
		return File{}
	}
	if p.Stamp == nil {
		return newFile(p.Path, 0)
	}
	return newFile(p.Path, p.Stamp.Size)
}

// Open opens the file, and decompresses gzip, zstd, bzip2 and xz, whatever its name. Archives are the
// mapper's to read. In a mapper, reading fails with [ErrChanged] if the file has changed since the
// job began.
func (f File) Open(ctx context.Context) (io.ReadCloser, error) {
	file, err := f.openRaw(ctx)
	if err != nil {
		return nil, err
	}
	plain, err := textformat.Decompress(file)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", f.Path, err), file.Close())
	}
	return &decompressed{plain, closers{plain, file}}, nil
}

func (f File) openRaw(ctx context.Context) (io.ReadCloser, error) {
	if p, _ := ctx.Value(pieceKey{}).(*piece); p != nil && p.Stamp != nil && p.Path == f.name() {
		in, err := openInput(ctx, p)
		if err != nil {
			return nil, err
		}
		stream := in.Stream(0, in.Size())
		return &verified{io.LimitReader(stream, in.Size()), stream, in}, nil
	}
	where, name := store.SplitAddress(f.name())
	blobs, err := Open(where)
	if err != nil {
		return nil, err
	}
	return blobs.Read(ctx, name, 0, -1)
}

// verified reads an input to its planned size, and then checks that it has not changed.
type verified struct {
	io.Reader
	stream io.Closer
	in     *input
}

func (v *verified) Read(to []byte) (int, error) {
	n, err := v.Reader.Read(to)
	if err != nil {
		if changed := v.in.verify(); changed != nil {
			return n, changed
		}
	}
	return n, err
}

func (v *verified) Close() error { return errors.Join(v.stream.Close(), v.in.close()) }

type closers []io.Closer

func (all closers) Close() (err error) {
	for _, c := range all {
		err = errors.Join(err, c.Close())
	}
	return err
}

// File is a record of [Files], and the file passed to the callback of [Watch].
type File struct {
	Path string `json:"path"`
	Size int64  `json:"size"`
	// Raw holds the path if it is not valid UTF-8, which JSON cannot represent. Open and Bytes use
	// it.
	Raw []byte `json:"raw,omitempty"`
	// Skipped is set for _skipped.jsonl, the last output file of a job that has skipped bad
	// records. It is their number.
	Skipped int64 `json:"skipped,omitempty"`
	// Machine is set for a local output file of [Reduction.Written]. It names a host that has all the
	// files.
	Machine string `json:"machine,omitempty"`
}

func newFile(path string, size int64) File { return File{Path: path, Size: size, Raw: rawName(path)} }

// rawName returns the bytes of a name that is not valid UTF-8, which JSON would alter, and
// otherwise nil.
func rawName(name string) []byte {
	if utf8.ValidString(name) {
		return nil
	}
	return []byte(name)
}

func (f File) name() string {
	if f.Raw != nil {
		return string(f.Raw)
	}
	return f.Path
}

// Bytes reads the whole file, as Open does.
func (f File) Bytes(ctx context.Context) ([]byte, error) {
	from, err := f.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	all := bytes.NewBuffer(make([]byte, 0, min(max(f.Size, 0), 1<<30)+bytes.MinRead))
	if _, err := all.ReadFrom(from); err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path, err)
	}
	return all.Bytes(), nil
}

// decompressed is the content of a compressed file.
type decompressed struct {
	io.Reader
	io.Closer
}
