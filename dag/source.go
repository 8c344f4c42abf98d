package dag

import "fmt"

// source is one part of a list expression. Its position moves by next, and by seek.
type source interface {
	width() int               // numbers of its position
	seek(c Cursor) error      // go to a position: width numbers, zeros for the start
	position(c Cursor) Cursor // append the position to c
	count() (uint64, error)   // of the whole list; the position is lost
	size() uint64             // bytes that count has read

	// next appends one item to dst; false at the end. An item of more than most bytes is passed over: nil and true.
	next(dst []byte, most int) ([]byte, bool, error)
	taken() uint64 // bytes of the item that next took
}

// newSource builds the source of an expression.
func newSource(e *Expr, r Resolver) (source, error) {
	at, chunk, flattens := cut(e)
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

// cut takes an expression apart: the value at its bottom and the depth at which the items lie in it, or, when it makes chunks, their
// size and what it makes them of. A flatten directly over a chunk undoes it, so both go; then what is left under the chunks is some
// flattens over a document or a map.
func cut(e *Expr) (at *Expr, chunk uint64, flattens int) {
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

// chunkSource makes lists of n items.
type chunkSource struct {
	of   source
	n    uint64
	most uint64 // bytes of an item; 0 = any
	took uint64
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
		if s.took += s.of.taken() + 1; s.most > 0 && s.took > s.most {
			return nil, false, fmt.Errorf("%w: a list of %d items has more than %d MiB: use smaller chunks", ErrTooLarge, s.n, s.most>>20)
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
