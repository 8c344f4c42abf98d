package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// stamp identifies the version of an input file that a job was planned with.
type stamp struct {
	Size    int64  `json:"size"`
	Changed int64  `json:"changed,omitempty"` // Unix nanoseconds
	ETag    string `json:"etag,omitempty"`
	// Sample is a hash of both ends of a local text file. It distinguishes an append from a
	// rewrite, and detects most rewrites that keep the size and time.
	Sample uint32 `json:"sample,omitempty"`
	// Hash is the contentHash of a local file, if Source.Listed has computed it.
	Hash string `json:"hash,omitempty"`
	// Identity is set with Sample if the file is named like the part of an export. The next export's
	// part often has the same sample and more rows, and must not pass for growth.
	Identity string `json:"identity,omitempty"`
}

func stampOf(e Entry) *stamp {
	return &stamp{Size: e.Size, Changed: e.Changed.UnixNano(), ETag: e.ETag}
}

// same reports whether a file's size and modification time match the stamp. It accepts a time that
// was truncated to whole seconds, as in some copies.
func (s *stamp) same(size int64, changed time.Time) bool {
	a, b, second := s.Changed, changed.UnixNano(), int64(time.Second)
	return s.Size == size && (a == b || (a/second == b/second && (a%second == 0 || b%second == 0)))
}

// sampleOf hashes both ends of the first size bytes of a file. It returns 0 if it cannot read them.
func sampleOf(file io.ReaderAt, size int64) uint32 {
	n := min(size, 4<<10)
	ends := make([]byte, 2*n)
	for i, at := range []int64{0, size - n} {
		if _, err := file.ReadAt(ends[int64(i)*n:][:n], at); err != nil {
			return 0
		}
	}
	return max(1, uint32(xxhash.Sum64(ends)))
}

// input is an open input file, pinned to its planned version. It is safe for concurrent use.
type input struct {
	ctx   context.Context
	path  string
	stamp *stamp
	// Either local is set, or store and name are.
	local *os.File
	store Store
	name  string

	reached atomic.Int64 // the offset after the last read of a stream

	mu sync.Mutex
	// failed is the first read error, guarded by mu. It is kept here because a parser may not
	// preserve it.
	failed error
}

func openInput(ctx context.Context, p *piece) (_ *input, err error) {
	in := &input{ctx: ctx, path: p.Path, stamp: p.Stamp}
	if where, name := store.SplitAddress(p.Path); where != "" {
		in.name = name
		in.store, err = Open(where)
	} else {
		in.local, err = os.Open(p.Path)
	}
	if err != nil {
		return nil, cannotRead(ctx, err)
	}
	// A plan from release 0.2 has no stamps.
	if in.stamp == nil {
		var now Entry
		if now, err = in.stat(); err == nil && now.Size < p.From+p.Size {
			err = in.changed()
		}
		in.stamp = stampOf(now)
		if in.local != nil {
			in.stamp.Sample = sampleOf(in.local, now.Size)
		}
	} else if in.local != nil {
		if err = in.acceptCopy(); err == nil {
			err = in.verify()
		}
	}
	if err != nil {
		return nil, errors.Join(err, in.close())
	}
	return in, nil
}

func (in *input) Name() string { return in.path }
func (in *input) Size() int64  { return in.stamp.Size }

func (in *input) stat() (Entry, error) {
	if in.local != nil {
		info, err := in.local.Stat()
		if err != nil {
			return Entry{}, err
		}
		return Entry{Size: info.Size(), Changed: info.ModTime()}, nil
	}
	for e, err := range in.store.List(in.ctx, in.name) {
		if err != nil || e.Name == in.name {
			return e, err
		}
	}
	return Entry{}, cannotRead(in.ctx, fmt.Errorf("%s: %w", in.path, fs.ErrNotExist))
}

// verify returns an error unless everything that was read is of the planned version.
func (in *input) verify() error {
	in.mu.Lock()
	failed := in.failed
	in.mu.Unlock()
	if errors.Is(failed, ErrChanged) {
		return in.changed()
	} else if failed != nil {
		return cannotRead(in.ctx, fmt.Errorf("read %s: %w", in.path, failed))
	}
	if _, ok := in.store.(ConditionalStore); ok && in.stamp.ETag != "" {
		return nil
	}
	now, err := in.stat()
	if err != nil {
		return err
	}
	s := in.stamp
	same := s.same(now.Size, now.Changed) && s.ETag == now.ETag
	grown := now.Size > s.Size && (s.Identity == "" || s.Identity == export.Identity(in.local))
	if s.Sample != 0 && (same || grown) {
		same = s.Sample == sampleOf(in.local, s.Size)
	}
	if !same {
		return in.changed()
	}
	return nil
}

func (in *input) changed() error {
	return sdk.Permanent(fmt.Errorf("%s: %w since the job began, or this worker has a copy with other content: "+
		"submit the job again once all workers have the same file", in.path, ErrChanged))
}

// recordError remembers the first read error for verify, and returns err.
func (in *input) recordError(err error) error {
	if err != nil && err != io.EOF {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.failed = cmp.Or(in.failed, err)
	}
	return err
}

func (in *input) request(from, n int64) (io.ReadCloser, error) {
	if store, ok := in.store.(ConditionalStore); ok && in.stamp.ETag != "" {
		return store.ReadIfMatch(in.ctx, in.name, in.stamp.ETag, from, n)
	}
	return in.store.Read(in.ctx, in.name, from, n)
}

func (in *input) ReadAt(to []byte, from int64) (int, error) {
	if in.local != nil {
		n, err := in.local.ReadAt(to, from)
		return n, in.recordError(err)
	}
	size := min(int64(len(to)), in.Size()-from)
	if size <= 0 {
		return 0, io.EOF
	}
	part, err := in.request(from, size)
	if err != nil {
		return 0, in.recordError(err)
	}
	defer part.Close()
	n, err := io.ReadFull(part, to[:size])
	if err == nil && n < len(to) {
		return n, io.EOF
	} else if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, in.recordError(err)
}

// Stream implements textformat.File.
func (in *input) Stream(from, to int64) io.ReadCloser {
	const overshoot = 16 << 10 // for the record that crosses the end of a range
	return &stream{in: in, at: from, to: min(in.Size(), max(from, to)+overshoot)}
}

// stream reads an input sequentially. From a store it first requests only the expected range, and
// requests the rest of the file if the reader goes further.
type stream struct {
	in     *input
	at, to int64
	body   io.ReadCloser
}

func (s *stream) Read(to []byte) (n int, err error) {
	if err := context.Cause(s.in.ctx); err != nil {
		return 0, s.in.recordError(err)
	}
	if s.in.local != nil {
		n, err = s.in.ReadAt(to, s.at)
		s.at += int64(n)
		s.in.reached.Store(s.at)
		return n, err
	}
	if s.at >= s.in.Size() {
		return 0, io.EOF
	}
	if s.at >= s.to {
		_ = s.Close()
		s.to = s.in.Size()
	}
	if s.body == nil {
		if s.body, err = s.in.request(s.at, s.to-s.at); err != nil {
			s.body = nil
			return 0, s.in.recordError(err)
		}
	}
	n, err = s.body.Read(to)
	s.at += int64(n)
	if err == io.EOF && s.at < s.to {
		err = io.ErrUnexpectedEOF
	} else if err == io.EOF {
		err = nil
	}
	s.in.reached.Store(s.at)
	return n, s.in.recordError(err)
}

func (s *stream) Close() (err error) {
	if s.body != nil {
		err, s.body = s.body.Close(), nil
	}
	return err
}

func (in *input) close() error {
	if in.local == nil {
		return nil
	}
	return in.local.Close()
}

// cannotRead wraps an error in reading a planned input file with the name of the worker.
func cannotRead(ctx context.Context, err error) error {
	return fmt.Errorf("worker %s cannot read the input, which must exist on every worker's machine: %w", sdk.Info(ctx).Worker, err)
}
