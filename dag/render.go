package dag

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/fanfold/fanfold/dag/portable"
)

const renderBuffer = 32 << 10

// buffers pools the writers, because most rendered values are much smaller than a buffer.
var buffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, renderBuffer) }}

func buffered(w io.Writer) *bufio.Writer {
	b := buffers.Get().(*bufio.Writer)
	b.Reset(w)
	return b
}

func releaseWriter(b *bufio.Writer) {
	b.Reset(nil)
	buffers.Put(b)
}

// Render writes the value of an expression as JSON. It copies documents verbatim and writes lists
// item by item, so it holds at most one item in memory. After an error, the output is not valid
// JSON.
func Render(w io.Writer, e *Expr, r Resolver) error {
	e, err := simplify(e, r)
	if err != nil {
		return err
	}
	b := buffered(w)
	defer releaseWriter(b)
	if err := render(b, e, r); err != nil {
		return err
	}
	return b.Flush()
}

func render(w *bufio.Writer, e *Expr, r Resolver) error {
	switch e.Op {
	case OpObject:
		return renderObject(w, e, r)
	case OpChunk, OpFlatten:
		return renderList(w, e, r)
	}
	if r.IsList(e) {
		return renderList(w, e, r)
	}
	doc, err := e.open(r)
	if err != nil {
		return fmt.Errorf("dag: the value of %s: %w", e, err)
	}
	if b, ok := doc.(Bytes); ok {
		_, err = w.Write(b)
		return err
	}
	n, err := io.Copy(w, io.NewSectionReader(doc, 0, doc.Size()))
	if err == nil && n != doc.Size() {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return fmt.Errorf("dag: the value of %s: %w", e, err)
	}
	return nil
}

func renderObject(w *bufio.Writer, e *Expr, r Resolver) error {
	w.WriteByte('{') // bufio keeps the first error for Flush
	for i := range e.Fields {
		if i > 0 {
			w.WriteByte(',')
		}
		w.Write(memberName(e.Fields[i].Name))
		if err := render(w, &e.Fields[i].Of, r); err != nil {
			return err
		}
	}
	return w.WriteByte('}')
}

func renderList(w *bufio.Writer, e *Expr, r Resolver) error {
	src, err := newSource(e, r)
	if err != nil {
		return err
	}
	w.WriteByte('[')
	before, room := "", new([]byte)
	for {
		if ok, err := writeItem(w, src, before, room); err != nil {
			return err
		} else if !ok {
			return w.WriteByte(']')
		}
		before = ","
	}
}

// writeItem writes the given prefix and then the source's next item. At the end of the list it
// writes nothing and returns false. room is a reusable buffer for items.
func writeItem(w *bufio.Writer, s source, before string, room *[]byte) (ok bool, err error) {
	chunk, ok := s.(*chunkSource)
	if !ok {
		item, ok, err := s.next((*room)[:0], math.MaxInt)
		if err != nil || !ok {
			return false, err
		}
		*room = item
		w.WriteString(before)
		_, err = w.Write(item)
		return true, err
	}
	before += "["
	for i := range chunk.n {
		ok, err := writeItem(w, chunk.of, before, room)
		if err != nil || (!ok && i == 0) {
			return false, err
		}
		if !ok {
			break
		}
		before = ","
	}
	return true, w.WriteByte(']')
}

// memberName returns an object member's name as JSON, followed by a colon.
func memberName(name string) []byte {
	quoted, _ := portable.MarshalVerbatim(name) // a string cannot fail
	return append(quoted, ':')
}
