package dag

import (
	"fmt"
	"io"
)

// The read size doubles from firstWindow up to lastWindow, so that reading one small item from a
// large document does not read 64 KiB.
const (
	firstWindow = 2 << 10
	lastWindow  = 64 << 10
)

// window is a buffered, forward-moving JSON scanner over a document.
//
// Invariant: buf holds the document's bytes from offset base, and 0 <= pos <= len(buf).
type window struct {
	doc  Document
	base int64
	buf  []byte
	pos  int
	// keep is the start in buf of the item being read, which fill must preserve, or -1.
	keep int
	// maxKeep is the size beyond which fill stops preserving that item.
	maxKeep int
	// size is the size of the next read, and last is its maximum.
	size int
	last int

	// open is the bracket stack of value, kept for reuse.
	open []byte
	// member is the byte range of the most recently consumed member name, without its quotes.
	member [2]int64
}

func newWindow(doc Document) *window {
	w := &window{doc: doc, keep: -1, size: firstWindow, last: lastWindow}
	if b, ok := doc.(Bytes); ok {
		// The whole document is in memory, so fill never reads.
		w.buf = b
	}
	return w
}

// offset is the position in the document.
func (w *window) offset() int64 { return w.base + int64(w.pos) }

// seek moves to an offset within the document.
func (w *window) seek(offset int64) {
	if w.base <= offset && offset <= w.base+int64(len(w.buf)) {
		w.pos = int(offset - w.base)
		return
	}
	w.base = offset
	w.buf, w.pos = w.buf[:0], 0
}

// fill reads more of the document when buf is exhausted. It returns false at the end of the
// document and on error.
func (w *window) fill() (more bool, err error) {
	end := w.base + int64(len(w.buf))
	n := int(min(int64(w.size), w.doc.Size()-end))
	if n <= 0 {
		return false, nil
	}
	if w.keep >= 0 && w.pos-w.keep > w.maxKeep {
		w.keep = -1
	}
	drop := w.pos
	if w.keep >= 0 {
		drop, w.keep = w.keep, 0
	}
	kept := len(w.buf) - drop
	// An item larger than the window is moved to the front once, and then grows in place.
	if drop > 0 {
		copy(w.buf, w.buf[drop:])
	}
	w.base, w.pos = w.base+int64(drop), w.pos-drop
	if cap(w.buf) < kept+n {
		w.buf = append(make([]byte, 0, 2*kept+n), w.buf[:kept]...)
	}
	w.buf = w.buf[:kept+n]
	w.size = min(2*w.size, w.last)
	got, err := w.doc.ReadAt(w.buf[kept:], end)
	if got == n {
		return true, nil
	}
	if err == nil || err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	w.buf = w.buf[:kept+max(got, 0)]
	return false, fmt.Errorf("dag: read %d bytes at %d of a document: %w", n, end, err)
}
