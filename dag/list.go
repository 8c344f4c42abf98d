package dag

import (
	"errors"
	"fmt"
	"io"
	"math"
)

// Document is a JSON document that is read in windows, for it may have 64 MiB. It must not change
// while it is read.
type Document interface {
	io.ReaderAt
	// Size is the length in bytes.
	Size() int64
}

// Bytes is a Document in memory.
type Bytes []byte

// ReadAt copies from the document.
func (b Bytes) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 || off > int64(len(b)) {
		return 0, fmt.Errorf("dag: read at %d of a document of %d bytes", off, len(b))
	}
	n := copy(p, b[off:])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// Size is the length in bytes.
func (b Bytes) Size() int64 { return int64(len(b)) }

// Elements are a map's results in item order. Absent elements are dead items that the map tolerated:
// lists and renderings leave them out. They must not change while they are read.
type Elements interface {
	// Len is the number of elements, absent ones included.
	Len() uint64
	// At returns the i-th element's document; present is false when it is absent.
	At(i uint64) (doc []byte, present bool, err error)
}

// CountedElements are Elements that know how many are present, which makes List.Count O(1).
type CountedElements interface {
	Elements
	Present() (uint64, error)
}

// WindowedElements are Elements that can be read in windows, so that flattening large elements does
// not load each one whole.
type WindowedElements interface {
	Elements
	Document(i uint64) (doc Document, present bool, err error)
}

// Resolver finds the values that expressions refer to. Each expression it is asked about is an
// OpInput, OpConst or OpStep of a built graph.
type Resolver interface {
	// Document returns the job's input, a constant, or the result of a task or fold step.
	Document(e *Expr) (Document, error)
	// Elements returns the results of a map step.
	Elements(e *Expr) (Elements, error)
	// IsList reports whether e is the result of a map step.
	IsList(e *Expr) bool
}

// ErrNotList is the error, by errors.Is, of reading a value as a list that is none.
var ErrNotList = errors.New("not a list")

// Cursor is a position in a list expression: one or two numbers, small enough to be stored with every
// item. Nil is the start. Its meaning depends on the expression and on nothing else: any List of the same expression
// over the same values can go on from it, on any machine.
type Cursor []uint64

// List goes over the items of a list expression. The value null is the empty list, as that is what
// encoding/json makes of a nil slice.
//
// The naive way parses the document and keeps its items, which for a map over 64 MiB costs a
// gigabyte on every replica. Skipping to the i-th item from the start costs no memory, and time in
// the square of the length. A List scans the bytes once, in windows of up to 64 KiB, and its cursor
// is an offset in them, so that a List made afresh for every item costs no more than that item and
// one small window. The price is that malformed JSON far in a document is found only when the scan
// comes to it; who stores documents checks them first (Check).
//
// A List belongs to one goroutine.
type List struct {
	src   source
	width int
}

// NewList prepares to read a list expression. It opens the values and reads nothing of them.
func NewList(e *Expr, r Resolver) (*List, error) {
	e, err := settle(e, r)
	if err != nil {
		return nil, err
	}
	src, err := newSource(e, r)
	if err != nil {
		return nil, err
	}
	return &List{src: src, width: src.width()}, nil
}

// Next returns the item at the cursor, and the cursor of the item after it. At the end ok is false;
// it stays false when asked again with the cursor returned. The item is a JSON value that the caller may keep.
// Next costs what the item has in bytes when the cursor is the one that it returned last.
func (l *List) Next(c Cursor) (item []byte, next Cursor, ok bool, err error) {
	return l.Pass(c, math.MaxInt, 0)
}

// ErrTooLarge is the error, by errors.Is, of a chunk that is larger than it may be.
var ErrTooLarge = errors.New("too large")

// Pass is Next for who wants no large items: one of more than most bytes is nil, and costs no memory. chunk is the most that a list
// made by Chunk may have, 0 for any size: no document bounds these.
func (l *List) Pass(c Cursor, most int, chunk uint64) (item []byte, next Cursor, ok bool, err error) {
	for s, ok := l.src.(*chunkSource); ok; s, ok = s.of.(*chunkSource) {
		s.most = chunk
	}
	if err := l.seek(c); err != nil {
		return nil, nil, false, err
	}
	item, ok, err = l.src.next(nil, most)
	if err != nil {
		return nil, nil, false, err
	}
	return item, l.src.position(make(Cursor, 0, l.width)), ok, nil
}

// Taken is what it cost to take the last item: its size in bytes, and 1 KiB for each of a map's results that was looked up.
// It depends on the cursor alone, not on what this List has read before.
func (l *List) Taken() uint64 {
	of := l.src
	for s, ok := of.(*chunkSource); ok; s, ok = of.(*chunkSource) {
		of = s.of
	}
	if s, ok := of.(*elementSource); ok {
		return l.src.taken() + s.looked*elementRead
	}
	return l.src.taken()
}

// WriteItem writes the item at the cursor. It holds no chunk in memory, only one of the items that this is made of.
func (l *List) WriteItem(w io.Writer, c Cursor) (ok bool, err error) {
	if err := l.seek(c); err != nil {
		return false, err
	}
	b := buffered(w)
	defer release(b)
	if ok, err = writeItem(b, l.src, "", new([]byte)); err != nil {
		return false, err
	}
	return ok, b.Flush()
}

func (l *List) seek(c Cursor) error {
	if c != nil && len(c) != l.width {
		return fmt.Errorf("dag: a cursor of %d numbers, and the list needs %d: it is of another expression", len(c), l.width)
	}
	if c == nil {
		c = make(Cursor, l.width)
	}
	return l.src.seek(c)
}

// Count is the number of items that Next would return. It scans documents once; it looks at each
// element of a map only when the elements are not CountedElements.
func (l *List) Count() (uint64, error) { return l.src.count() }
