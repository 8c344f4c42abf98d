package dag

import "fmt"

// source is an iterator over a list expression or one of its operands.
type source interface {
	// width returns the length of the source's cursors.
	width() int
	// seek moves to a cursor of that length. All zeros are the start.
	seek(c Cursor) error
	// position appends the current position to c.
	position(c Cursor) Cursor
	// count returns the length of the whole list. It leaves the position undefined.
	count() (uint64, error)
	// size returns the number of bytes that count has read.
	size() uint64

	// next appends the next item to dst, or returns false at the end. It skips an item that exceeds
	// the given number of bytes, and returns nil and true for it.
	next(dst []byte, most int) ([]byte, bool, error)
	// taken returns the size in bytes of the item that next last returned or skipped.
	taken() uint64
}

// newSource returns the source for a simplified expression.
func newSource(e *Expr, r Resolver) (source, error) {
	at, chunk, flattens := decompose(e)
	if chunk > 0 {
		of, err := newSource(at, r)
		return &chunkSource{of: of, n: chunk}, err
	}
	if at.Op == OpObject {
		return nil, fmt.Errorf("dag: %s: its value is an object and %w", e, ErrNotList)
	}
	if r.IsList(at) {
		elements, err := r.Elements(at)
		if err != nil {
			return nil, fmt.Errorf("dag: the results of %s: %w", at, err)
		}
		return &elementSource{elements: elements, name: at.String(), inner: documentSource{depth: flattens}}, nil
	}
	doc, err := at.open(r)
	if err != nil {
		return nil, fmt.Errorf("dag: the value of %s: %w", at, err)
	}
	return &documentSource{window: newWindow(doc), depth: flattens + 1, name: at.String()}, nil
}

// decompose removes the outer list operators of an expression. A flatten of a chunk is the
// identity, so such pairs cancel. If a chunk remains outermost, decompose returns its operand and
// size. Otherwise it returns the underlying value and the number of flattens applied to it.
func decompose(e *Expr) (at *Expr, chunk uint64, flattens int) {
	for at = e; ; at = at.Of {
		switch {
		case at.Op == OpFlatten:
			flattens++
		case at.Op != OpChunk:
			return at, 0, flattens
		case flattens > 0:
			flattens--
		default:
			return at.Of, uint64(max(at.N, 1)), 0
		}
	}
}

// chunkSource groups the items of another source into lists of n.
type chunkSource struct {
	of source
	n  uint64
	// maxBytes limits the size of one chunk. 0 means no limit.
	maxBytes uint64
	took     uint64
}

func (s *chunkSource) width() int               { return s.of.width() }
func (s *chunkSource) seek(c Cursor) error      { return s.of.seek(c) }
func (s *chunkSource) position(c Cursor) Cursor { return s.of.position(c) }

func (s *chunkSource) next(dst []byte, most int) ([]byte, bool, error) {
	s.took = 2
	from, over := len(dst), false
	dst = append(dst, '[')
	for i := range s.n {
		start := len(dst)
		if i > 0 {
			dst = append(dst, ',')
		}
		left := max(most-(len(dst)-from), 0)
		if over {
			dst, left = dst[:from], 0
		}
		grown, ok, err := s.of.next(dst, left)
		if err != nil {
			return nil, false, err
		}
		if !ok && i == 0 {
			return nil, false, nil
		}
		if !ok {
			dst = dst[:min(start, len(dst))]
			break
		}
		s.took += s.of.taken() + 1
		if s.maxBytes > 0 && s.took > s.maxBytes {
			return nil, false, fmt.Errorf("%w: a list of %d items has more than %d MiB: use smaller chunks", ErrTooLarge, s.n, s.maxBytes>>20)
		}
		if grown == nil {
			over = true
		} else {
			dst = grown
		}
	}
	if over || len(dst)+1-from > most {
		return nil, true, nil
	}
	return append(dst, ']'), true, nil
}

func (s *chunkSource) count() (uint64, error) {
	n, err := s.of.count()
	return divideUp(n, s.n), err
}

func (s *chunkSource) taken() uint64 { return s.took }

func (s *chunkSource) size() uint64 { return s.of.size() }
