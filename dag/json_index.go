package dag

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"sync"
	"unicode/utf8"
)

// Index remembers where the parts of one document are, so that a Pick reads only its part. Without
// it, n steps that each pick one of n items scan the document n times.
//
// The zero value is ready for use. An Index is safe for concurrent use, and never changes what an
// expression evaluates to.
type Index struct {
	mu     sync.Mutex // guards what follows
	tables map[span]*table
	size   int
}

// Indexer is a Resolver that keeps indexes of its documents.
type Indexer interface {
	// Indexed calls use with the index of doc, which is what Document has returned for e. The index
	// must only ever be used for documents with the same bytes. Indexed need not call use for a
	// document that is not worth an index.
	Indexed(e *Expr, doc Document, use func(*Index))
}

// span is a range of bytes of a document. It is empty for a part that does not exist.
type span struct{ from, to int64 }

// table lists the children of one value. A scalar has none.
type table struct {
	items   []span
	members map[string]span // if partial, the results of earlier lookups by token
	partial bool            // the value has more than tableEntries children
	// opaque is set if the value is encoded or malformed. Lookups then fall back to Part.
	opaque bool
	// distinct is set for an object that is not partial and repeats no name.
	distinct bool
}

const (
	// tableEntries exceeds MaxSteps, so that every step can pick a different child.
	tableEntries = 1 << 14
	// tableBytes, itemBytes and memberBytes estimate memory use.
	tableBytes, itemBytes, memberBytes = 160, 16, 64
)

// Size returns the approximate memory use of the index in bytes.
func (x *Index) Size() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.size
}

// find returns the part that the pointer tokens refer to. path has the type of each token, or nil.
// ok is false if the index cannot answer.
func (x *Index) find(doc Document, tokens []string, path []*Member) (at span, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	at = span{0, doc.Size()}
	for depth, token := range tokens {
		parent := at
		at, ok = x.child(doc, parent, depth, token)
		if ok && path[depth] != nil {
			at, ok = x.tables[parent].field(token, path[depth])
		}
		if !ok || at.from == at.to {
			break
		}
	}
	return at, ok
}

// field looks up a struct's field. It leaves to Member.read whatever takes more than selecting one
// member.
func (t *table) field(name string, m *Member) (at span, ok bool) {
	matches := 0
	for key, value := range t.members { // Order-independent: at counts only if one member matches.
		if m.matches(name, key) {
			at = value
			matches++
		}
	}
	return at, t.distinct && !m.Quoted && m.Default == nil && (matches == 1 || (matches == 0 && !m.Required))
}

// child looks up one token in the value at parent, which lies inside depth brackets.
func (x *Index) child(doc Document, parent span, depth int, token string) (at span, ok bool) {
	t := x.tables[parent]
	if t == nil {
		value, err := parent.read(doc)
		if err != nil {
			return at, false
		}
		t = x.add(parent, value, depth)
	}
	if t.opaque {
		return at, false
	}
	if i := itemOf(token); i >= 0 && i < len(t.items) {
		return t.items[i], true
	}
	at, known := t.members[token]
	if known || !t.partial {
		return at, true
	}
	value, err := parent.read(doc)
	if err != nil {
		return at, false
	}
	from, to, err := newWindow(Bytes(value)).pick([]string{token}, depth)
	if err != nil {
		return at, false
	}
	at = span{parent.from + int64(from), parent.from + int64(to)}
	t.members[token] = at
	x.size += memberBytes + len(token)
	return at, true
}

// add scans a value and stores its table.
func (x *Index) add(at span, value []byte, depth int) *table {
	t := &table{members: make(map[string]span)}
	size, err := t.scan(value, at.from, depth)
	if err != nil || t.partial {
		*t, size = table{members: make(map[string]span), partial: t.partial, opaque: err != nil}, 0
	}
	if x.tables == nil {
		x.tables = make(map[span]*table)
	}
	x.tables[at] = t
	x.size += tableBytes + size
	return t
}

// scan fills the table from a value that starts at byte base of its document. As in window.pick,
// the last of several members with the same name wins.
func (t *table) scan(value []byte, base int64, depth int) (size int, err error) {
	w := newWindow(Bytes(value))
	opened, err := w.token()
	t.opaque = bytes.HasPrefix(value[w.pos:], encodedMark)
	if t.opaque || (opened != '{' && opened != '[') {
		return 0, err
	}
	w.pos++
	t.distinct = opened == '{'
	empty, err := w.first(opened)
	for more := !empty; more && err == nil; more, err = w.separator(opened) {
		t.partial = len(t.items)+len(t.members) == tableEntries
		if t.partial {
			return 0, nil
		}
		quoted := w.member
		if _, err := w.token(); err != nil {
			return 0, err
		}
		from := w.offset()
		if err := w.value(depth + 1); err != nil {
			return 0, err
		}
		child := span{base + from, base + w.offset()}
		if opened == '[' {
			t.items = append(t.items, child)
			size += itemBytes
		} else if name, ok := unquote(value[quoted[0]-1 : quoted[1]+1]); ok {
			_, repeated := t.members[name]
			t.members[name], t.distinct = child, t.distinct && !repeated
			size += memberBytes + len(name)
		}
	}
	return size, err
}

// unquote decodes a JSON string.
func unquote(quoted []byte) (text string, ok bool) {
	if bytes.IndexByte(quoted, '\\') < 0 && utf8.Valid(quoted) {
		return string(quoted[1 : len(quoted)-1]), true
	}
	err := json.Unmarshal(quoted, &text)
	return text, err == nil
}

func (s span) read(doc Document) ([]byte, error) {
	if b, ok := doc.(Bytes); ok {
		return b[s.from:s.to], nil
	}
	value := make([]byte, s.to-s.from)
	_, err := io.ReadFull(io.NewSectionReader(doc, s.from, s.to-s.from), value)
	return value, err
}

// pickIndexed evaluates a Pick of a stored document, also through other Picks and First. The
// result is a constant that reads from the document. ok is false if the caller has to render the
// source instead, which also reports any error.
func (s *simplifier) pickIndexed(e *Expr) (part Expr, ok bool) {
	r, skipped := s.r, s.skipped
	indexer, indexes := r.(Indexer)
	pick := e
	var tokens []string
	var path []*Member
	for e.Op == OpPick || (e.Op == OpFirst && !e.Lacks(skipped)) {
		if e.Op == OpPick {
			names := pointerTokens(e.At)
			members := make([]*Member, len(names))
			for i := 0; e.As != nil && i < len(names); i++ {
				members[i] = &e.As.Path[i]
			}
			tokens, path, e = append(names, tokens...), append(members, path...), e.Of
		} else {
			e = &e.Any[slices.IndexFunc(e.Any, func(x Expr) bool { return !x.Lacks(skipped) })]
		}
	}
	if !indexes || (e.Op != OpInput && (e.Op != OpStep || skipped(e.id) || r.IsList(e))) {
		return part, false
	}
	doc, err := r.Document(e)
	if err != nil {
		return part, false
	}
	var at span
	indexer.Indexed(e, doc, func(x *Index) { at, ok = x.find(doc, tokens, path) })
	// Use the open document, because opening it again would cost a second lookup.
	if !ok && pick.Of == e {
		whole, err := span{0, doc.Size()}.read(doc)
		return s.part(whole, pick), err == nil
	}
	if !ok || at.from == at.to {
		return Const([]byte("null")), ok
	}
	// Error messages quote the start of a constant.
	head, err := span{at.from, min(at.to, at.from+maxExprText)}.read(doc)
	part = Const(head)
	if int64(len(head)) < at.to-at.from {
		part.whole = io.NewSectionReader(doc, at.from, at.to-at.from)
	}
	return part, err == nil
}

// open returns the document of an input, a constant or a step's result.
func (e *Expr) open(r Resolver) (Document, error) {
	if e.whole != nil {
		return e.whole, nil
	}
	return r.Document(e)
}
