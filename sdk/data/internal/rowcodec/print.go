package rowcodec

import (
	"encoding/binary"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Printer renders the stored keys or values of a schema, for a reader that lacks their Go type.
type Printer struct {
	Type *Type
	Key  bool // they have the encoding of keys
}

// AppendJSON converts one key or value to JSON. NaN and the infinities become strings. Strings keep
// their bytes, which may not be UTF-8.
func (p Printer) AppendJSON(to, from []byte) ([]byte, error) {
	s := source{rest: from, key: p.Key, printing: true}
	to = p.Type.json(to, &s)
	return to, s.end()
}

// Columns returns the field names if the type is a struct, and otherwise just name.
func (p Printer) Columns(name string) []string { return p.Type.columns(nil, name, true, 0) }

func (n *Type) columns(to []string, name string, flatten bool, depth int) []string {
	if n.kind == kindDescending && depth <= maxDepth {
		return n.elem.columns(to, name, flatten, depth+1)
	}
	if !flatten || n.kind != kindStruct || depth > maxDepth {
		return append(to, name)
	}
	for _, f := range n.fields {
		if escaped, embedded := strings.CutPrefix(f.name, "@"); f.name[0] != '!' {
			name, _ := url.QueryUnescape(escaped)
			to = f.columns(to, name, embedded, depth+1)
		}
	}
	return to
}

// AddCells adds the text of each column: strings verbatim, nil as nothing, and lists and other
// composite values as JSON.
func (p Printer) AddCells(to *format.Cells, from []byte) error {
	s := source{rest: from, key: p.Key, printing: true}
	p.Type.cells(to, &s, true, 0)
	return s.end()
}

func (n *Type) cells(to *format.Cells, s *source, flatten bool, depth int) {
	switch {
	case n.kind == kindDescending && depth <= maxDepth:
		s.invert()
		defer s.invert()
		n.elem.cells(to, s, flatten, depth+1)
	case n.kind == kindBytes:
		to.AddBytes(s.take(uint64(max(s.count(), 0))))
	case n.kind == kindFloat32 || n.kind == kindFloat64:
		to.Add(strconv.FormatFloat(n.float(s), 'f', -1, n.bits()), false)
	case !flatten || n.kind != kindStruct || depth > maxDepth:
		doc := n.json(nil, s)
		text, err := Cell(doc)
		s.fail(err)
		to.Add(text, n.kind == kindPointer && n.elem.kind == kindString && string(doc) != "null")
	case len(n.fields) == 0 && !s.key:
		s.take(1)
	default:
		for _, f := range n.fields {
			if f.name[0] == '!' {
				f.json(nil, s)
			} else {
				f.cells(to, s, f.name[0] == '@', depth+1)
			}
		}
	}
}

// Cell returns a JSON document as a cell: a string without its quotes, and null as nothing.
func Cell(doc []byte) (text string, err error) {
	if len(doc) == 0 || (doc[0] != '"' && doc[0] != 'n') {
		return string(doc), nil
	}
	err = (&format.Decoder{Stored: true}).JSON(doc, &text)
	return text, err
}

func (n *Type) bits() int {
	if n.kind == kindFloat32 {
		return 32
	}
	return 64
}

func (n *Type) float(s *source) float64 {
	switch {
	case s.key:
		return FromOrderedBits(binary.BigEndian.Uint64(s.take(8)))
	case n.kind == kindFloat32:
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(s.take(4))))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(s.take(8)))
}

// AppendNumber writes a float as encoding/json does, and as a string if JSON has no such number.
func AppendNumber(to []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case f != f || math.IsInf(f, 0):
		return strconv.AppendQuote(to, strconv.FormatFloat(f, 'f', -1, bits))
	case size != 0 && (size < 1e-6 || size >= 1e21):
		return strconv.AppendFloat(to, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(to, f, 'f', -1, bits)
}

// keyJSON converts the kinds that are encoded differently in keys, and reports false for the rest.
func (n *Type) keyJSON(to []byte, s *source) ([]byte, bool) {
	switch n.kind {
	case kindInt:
		return strconv.AppendInt(to, int64(binary.BigEndian.Uint64(s.take(8))^1<<63), 10), true
	case kindUint:
		return strconv.AppendUint(to, binary.BigEndian.Uint64(s.take(8)), 10), true
	case kindString:
		return format.AppendJSONString(to, s.terminated()), true
	case kindTime:
		t := time.Unix(int64(binary.BigEndian.Uint64(s.take(8))^1<<63), int64(binary.BigEndian.Uint32(s.take(4))))
		return strconv.AppendQuote(to, t.UTC().Format(time.RFC3339Nano)), true
	case kindJSON:
		return append(to, s.terminated()...), true
	case kindBinary:
		return appendBase64(to, s.terminated()), true
	case kindDescending:
		s.invert()
		defer s.invert()
		return n.elem.json(to, s), true
	case kindPointer:
		if s.take(1)[0] == 0 {
			return append(to, "null"...), true
		}
		return n.elem.json(to, s), true
	case kindSlice: // an array
		return n.listJSON(to, s, n.length), true
	}
	return to, false
}
