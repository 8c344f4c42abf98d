package dag

import (
	"errors"
	"fmt"
	"io"
	"math"
)

// Document is a JSON document. It is read piecewise, because it may be as large as 64 MiB. It must
// not change while it is read.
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

// Elements are the results of a map step, in item order. An element is absent if its item failed
// and the map tolerated that; List and Render skip it. The elements must not change while they are
// read.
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

// Resolver supplies the values that expressions refer to. Its methods are called only with an
// OpInput, OpConst or OpStep expression of a built graph.
type Resolver interface {
	// Document returns the job's input, a constant, or the result of a task or fold step.
	Document(e *Expr) (Document, error)
	// Elements returns the results of a map step.
	Elements(e *Expr) (Elements, error)
	// IsList reports whether e is the result of a map step.
	IsList(e *Expr) bool
}

// ErrNotList is wrapped by the error for reading a value as a list when it is not one.
var ErrNotList = errors.New("not a list")

// Cursor is a position in a list expression. It has one or two numbers, so it is small enough to
// store with every item. Nil is the start. Any List of the same expression over the same values can
// resume from it, on any machine.
type Cursor []uint64

// List iterates over the items of a list expression. null counts as an empty list, because
// encoding/json encodes a nil slice that way.
//
// Parsing the document and keeping its items would cost every replica a gigabyte for a map over 64
// MiB. Skipping from the start to each item would need no memory, but quadratic time. Instead, a
// List scans the bytes once, in windows of up to 64 KiB, and its cursor is a byte offset. Even a
// new List for every item then reads only that item and one small window. The drawback is that
// malformed JSON is found only when the scan reaches it, so callers validate documents with Check
// before storing them.
//
// A List is not safe for concurrent use.
type List struct {
	src   source
	width int
}

// NewList returns a List for the expression. It opens the underlying values, but does not scan the
// list.
func NewList(e *Expr, r Resolver) (*List, error) {
	e, err := simplify(e, r)
	if err != nil {
		return nil, err
	}
	src, err := newSource(e, r)
	if err != nil {
		return nil, err
	}
	return &List{src: src, width: src.width()}, nil
}

// Next returns the item at the cursor, and the cursor of the following item. At the end ok is
// false, and remains false for the returned cursor. The item is a JSON value that the caller may
// keep. If c is the cursor that Next last returned, the cost is proportional to the item's size.
func (l *List) Next(c Cursor) (item []byte, next Cursor, ok bool, err error) {
	return l.Pass(c, math.MaxInt, 0)
}

// ErrTooLarge is wrapped by the error for a chunk that exceeds its size limit.
var ErrTooLarge = errors.New("too large")

// Pass is like Next, but skips over an item that exceeds the given number of bytes: it returns nil
// for that item and does not hold it in memory. chunk limits the size in bytes of an item made by
// Chunk, which no document's size limits. 0 means no limit.
func (l *List) Pass(c Cursor, most int, chunk uint64) (item []byte, next Cursor, ok bool, err error) {
	for s, ok := l.src.(*chunkSource); ok; s, ok = s.of.(*chunkSource) {
		s.maxBytes = chunk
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

// Taken returns the cost of reading the last item: its size in bytes, plus 1 KiB for each map
// result that was looked up. The cost depends only on the cursor, not on what this List has read
// before.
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

// WriteItem writes the item at the cursor to w. If the item is a chunk, only one of its elements is
// in memory at a time.
func (l *List) WriteItem(w io.Writer, c Cursor) (ok bool, err error) {
	if err := l.seek(c); err != nil {
		return false, err
	}
	b := buffered(w)
	defer releaseWriter(b)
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

// Count returns the number of items in the list. It scans each document once. It visits the
// elements of a map one by one only if they are not CountedElements or are flattened.
func (l *List) Count() (uint64, error) { return l.src.count() }

// Counts caches the lengths of lists, so that a value that many steps iterate over is scanned only
// once. It is valid for the values of one job, and must be discarded when they change.
type Counts map[listKey]uint64

// listKey identifies a list by the value that contains it and the number of flattens applied.
type listKey struct {
	op       Op
	step     StepID
	flattens int
}

// Count returns what List.Count would return for the expression, and the number of bytes read to
// find out, which is 0 on a cache hit.
func (c Counts) Count(e *Expr, r Resolver) (n, read uint64, err error) {
	if e, err = simplify(e, r); err != nil {
		return 0, 0, err
	}
	at, chunk, flattens := decompose(e)
	if chunk > 0 {
		n, read, err = c.Count(at, r)
		return divideUp(n, chunk), read, err
	}
	key := listKey{at.Op, at.id, flattens}
	if n, ok := c[key]; ok {
		return n, 0, nil
	}
	src, err := newSource(e, r)
	if err != nil {
		return 0, 0, err
	}
	n, err = src.count()
	// Constants are not cached, because they would all have the same key.
	if err == nil && at.Op != OpConst {
		c[key] = n
	}
	return n, src.size(), err
}

// Has reports whether the length of the list is cached.
func (c Counts) Has(e *Expr) bool {
	at, chunk, flattens := decompose(e)
	if chunk > 0 {
		return c.Has(at)
	}
	_, ok := c[listKey{at.Op, at.id, flattens}]
	return ok
}
