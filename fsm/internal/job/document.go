package job

import (
	"bytes"
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
)

// Value opens a stored value as a document.
func (s Source) Value(v Value) dag.Document {
	if v.Blob == nil {
		return &inlineDoc{Reader: bytes.NewReader(v.Inline), doc: v.Inline, work: s.Work}
	}
	return &blobDoc{r: s.R, ref: *v.Blob, last: -1, work: s.Work, cache: s.Values}
}

// inlineDoc is a document that is entirely in memory.
type inlineDoc struct {
	*bytes.Reader
	doc  []byte
	work *nodestats.Work
}

func (d *inlineDoc) ReadAt(p []byte, off int64) (int, error) {
	d.work.Scanned(len(p))
	return d.Reader.ReadAt(p, off)
}

// blobDoc is a document that reads a blob one chunk at a time, and keeps the latest chunk.
type blobDoc struct {
	r     Reader
	ref   BlobRef
	last  int64
	chunk []byte
	cache *ValueCache
	work  *nodestats.Work
}

func (d *blobDoc) Size() int64 { return int64(d.ref.Size) }

func (d *blobDoc) ReadAt(p []byte, off int64) (n int, err error) {
	d.work.Scanned(len(p))
	for n < len(p) && off < d.Size() {
		if c := off / ChunkBytes; c != d.last {
			d.chunk, d.last = d.cache.chunk(d.r, &d.ref, c), c
		}
		k := copy(p[n:], d.chunk[off%ChunkBytes:])
		n += k
		off += int64(k)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// ReadAll reads a whole document into memory. A value has at most MaxBlob bytes. The result must
// not be modified.
func ReadAll(d dag.Document) ([]byte, error) {
	if b, ok := d.(*inlineDoc); ok {
		return b.doc, nil
	}
	b := make([]byte, d.Size())
	n, err := d.ReadAt(b, 0)
	if n == len(b) {
		err = nil
	}
	return b, err
}

// CappedBuffer is an io.Writer that collects at most Max bytes, and fails on a write beyond that.
type CappedBuffer struct {
	Buf        []byte
	Max        int
	Overflowed bool
}

func (l *CappedBuffer) Write(p []byte) (int, error) {
	if len(l.Buf)+len(p) > l.Max {
		l.Overflowed = true
		return 0, io.ErrShortBuffer
	}
	l.Buf = append(l.Buf, p...)
	return len(p), nil
}

// Result returns the collected bytes and whether the buffer overflowed. err is the error of the
// code that wrote to the buffer; it is passed on unless there was an overflow.
func (l *CappedBuffer) Result(err error) ([]byte, bool, error) {
	if l.Overflowed {
		return nil, true, nil
	}
	return l.Buf, false, err
}
