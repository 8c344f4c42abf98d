// Package lines provides the line-oriented parts of a streaming map-reduce: [Reader] and [Writer]
// connect filters, [Order] extracts and orders keys, and [Decimal] computes exact sums.
package lines

import (
	"bytes"
	"fmt"
	"io"

	"github.com/fanfold/fanfold/sdk"
)

// maxLine limits a line that a mapper, combiner or reducer writes, because each line is held in
// memory.
const maxLine = 64 << 20

var errTooLong = sdk.Permanent(fmt.Errorf("an output line is longer than %d MiB", maxLine>>20))

// Reader reads the blocks that a function returns. It remembers the function's error, because its
// consumer may be a process that sees only the end of its input.
type Reader struct {
	next func() ([]byte, error)
	rest []byte
	err  error
}

// NewReader returns a reader of next's blocks, which need to be valid only until the next call.
// next returns io.EOF after the last.
func NewReader(next func() ([]byte, error)) *Reader { return &Reader{next: next} }

func (r *Reader) fill() bool {
	for len(r.rest) == 0 && r.err == nil {
		r.rest, r.err = r.next()
	}
	return r.err == nil
}

func (r *Reader) Read(to []byte) (int, error) {
	if !r.fill() {
		return 0, r.err
	}
	n := copy(to, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// WriteTo implements io.WriterTo, so that io.Copy needs no intermediate buffer.
func (r *Reader) WriteTo(to io.Writer) (total int64, _ error) {
	for r.fill() {
		n, err := to.Write(r.rest)
		r.rest, total = r.rest[n:], total+int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, r.Err()
}

// Err returns the error, other than io.EOF, that ended the input.
func (r *Reader) Err() error {
	if r.err == io.EOF {
		return nil
	}
	return r.err
}

// Writer passes each line, without its line feed, to a function.
type Writer struct {
	each    func(line []byte) error
	partial []byte
	lines   int64
	err     error
}

// NewWriter returns a writer that passes every line to the given function, which must not keep it.
func NewWriter(each func(line []byte) error) *Writer { return &Writer{each: each} }

func (w *Writer) Write(block []byte) (int, error) {
	for rest := block; w.err == nil; {
		end := bytes.IndexByte(rest, '\n')
		if end < 0 {
			if len(w.partial)+len(rest) > maxLine {
				w.err = errTooLong
				break
			}
			w.partial = append(w.partial, rest...)
			return len(block), nil
		}
		line := rest[:end]
		if len(w.partial) > 0 {
			line = append(w.partial, line...)
			w.partial = line[:0]
		}
		rest = rest[end+1:]
		if len(line) > maxLine {
			w.err = errTooLong
			break
		}
		w.lines++
		w.err = w.each(line)
	}
	return 0, w.err
}

// Flush passes on a final line that has no line feed.
func (w *Writer) Flush() error {
	if len(w.partial) > 0 {
		_, _ = w.Write([]byte{'\n'})
	}
	return w.err
}

// Lines returns the number of lines so far.
func (w *Writer) Lines() int64 { return w.lines }

// Err returns the first error of a write.
func (w *Writer) Err() error { return w.err }
