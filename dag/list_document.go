package dag

import (
	"fmt"

	"github.com/fanfold/fanfold/dag/portable"
)

// documentSource iterates over the items of one document: the items of its top-level list if depth
// is 1, the items of the lists in that list if depth is 2, and so on. Its position is the offset
// after the last item, so a new documentSource can resume there without reading what precedes it.
type documentSource struct {
	window *window
	depth  int
	name   string // for errors; "" when the caller adds its own
	// offset is the end of the last item. It is 0 at the start, and the document's size plus 1 at
	// the end.
	offset uint64
	took   uint64
}

func (s *documentSource) width() int { return 1 }

func (s *documentSource) seek(c Cursor) error {
	if size := uint64(s.window.doc.Size()); c[0] > size+1 {
		return s.wrapError(fmt.Errorf("a cursor at byte %d of a document of %d bytes: it is of another value", c[0], size))
	}
	s.offset, s.took = c[0], 0
	return nil
}

func (s *documentSource) position(c Cursor) Cursor { return append(c, s.offset) }

func (s *documentSource) next(dst []byte, most int) ([]byte, bool, error) {
	w := s.window
	found, err := s.find()
	if err != nil || !found {
		return nil, false, err
	}
	w.keep, w.maxKeep = w.pos, most
	begin := w.offset()
	err = w.value(s.depth)
	start := w.keep
	w.keep = -1
	if err != nil {
		return nil, false, s.wrapError(err)
	}
	s.offset = uint64(w.offset())
	s.took = s.offset - uint64(begin)
	if start < 0 || w.pos-start > most {
		return nil, true, nil
	}
	return append(dst, w.buf[start:w.pos]...), true, nil
}

func (s *documentSource) count() (n uint64, err error) {
	for s.offset = 0; ; n++ {
		found, err := s.find()
		if err != nil {
			return 0, err
		}
		if !found {
			return n, nil
		}
		if err := s.window.value(s.depth); err != nil {
			return 0, s.wrapError(err)
		}
		n += s.window.skipSimpleItems()
		s.offset = uint64(s.window.offset())
	}
}

func (s *documentSource) taken() uint64 { return s.took }

func (s *documentSource) size() uint64 { return uint64(s.window.doc.Size()) }

// What find expects at the position.
const (
	wantValue = iota // a value
	wantFirst        // a value or the end of the list
	wantAfter        // a comma or the end of the list; outside of all lists, the end of the document
)

// find advances to the first byte of the next item, or to the end of the document.
func (s *documentSource) find() (found bool, err error) {
	w := s.window
	size := uint64(w.doc.Size())
	if s.offset > size {
		return false, nil
	}
	w.seek(int64(s.offset))
	// depth is the number of open lists.
	want, depth := wantValue, 0
	if s.offset > 0 {
		want, depth = wantAfter, s.depth
	}
	for {
		c, err := w.token()
		if err != nil {
			return false, s.wrapError(err)
		}
		switch {
		case want == wantFirst && c != ']':
			want = wantValue
		case want == wantFirst || (want == wantAfter && depth > 0 && c == ']'):
			w.pos++
			depth--
			want = wantAfter
		case want == wantAfter && depth > 0 && c == ',':
			w.pos++
			want = wantValue
		case want == wantAfter && depth > 0:
			return false, s.wrapError(w.syntaxError("wants a comma or ']'", c))
		case want == wantAfter:
			s.offset = size + 1
			return false, s.wrapError(w.end())
		case depth == s.depth:
			return true, nil
		case c == '[':
			w.pos++
			depth++
			want = wantFirst
		default:
			if err := s.null(); err != nil {
				return false, s.wrapError(err)
			}
			want = wantAfter
		}
	}
}

// null consumes null, which counts as an empty list. It returns an error for any other value.
func (s *documentSource) null() error {
	w := s.window
	at := w.offset()
	c, err := w.token()
	if err != nil {
		return err
	}
	if c == 'n' {
		return w.literal("null")
	}
	if err := w.value(s.depth); err != nil {
		return err
	}
	return portable.Errorf("the value at byte %d, which begins with %q, is %w", at, c, ErrNotList)
}

func (s *documentSource) wrapError(err error) error {
	if err == nil || s.name == "" {
		return err
	}
	return fmt.Errorf("dag: %s: %w", s.name, err)
}
