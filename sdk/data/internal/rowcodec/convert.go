package rowcodec

import (
	"encoding/base64"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Parse reads a schema. The result supports only Convert, ChangesTo and a Printer.
func Parse(schema string) (*Type, error) {
	p := parser{rest: schema}
	if n := p.parse(nil); !p.failed && p.rest == "" {
		return n, nil
	}
	return nil, fmt.Errorf("invalid schema %.200q", schema)
}

// maxArray limits the length of an array in a schema, because a reader allocates that many
// elements.
const maxArray = 1 << 24

type parser struct {
	rest   string
	failed bool
}

func (p *parser) skip(prefix string) (ok bool) {
	p.rest, ok = strings.CutPrefix(p.rest, prefix)
	return ok
}

func (p *parser) word() (word string) {
	end := strings.IndexAny(p.rest+",", ",:]}")
	word, p.rest = p.rest[:end], p.rest[end:]
	return word
}

func (p *parser) parse(outer []*Type) *Type {
	n := new(Type)
	outer = append(outer, n)
	switch {
	case len(outer) > maxDepth:
		p.failed = true
	case p.skip("^"):
		if depth, err := strconv.Atoi(p.word()); err == nil && depth >= 0 && depth < len(outer)-1 {
			return outer[depth]
		}
		p.failed = true
	case p.skip("*"):
		n.kind, n.elem = kindPointer, p.parse(outer)
	case p.skip("-"):
		n.kind, n.elem = kindDescending, p.parse(outer)
	case p.skip("["): // arrays are stored like slices
		n.length, _ = strconv.Atoi(p.word())
		p.failed = n.length < 0 || n.length > maxArray
		p.skip("]")
		n.kind, n.elem = kindSlice, p.parse(outer)
	case p.skip("map["):
		n.kind, n.key = kindMap, p.parse(outer)
		p.skip("]")
		n.elem = p.parse(outer)
	case p.skip("{"):
		for n.kind = kindStruct; !p.failed && !p.skip("}"); p.skip(",") {
			name := p.word()
			p.failed = !p.skip(":") || name == ""
			n.fields = append(n.fields, field{name: name, Type: p.parse(outer)})
		}
	default:
		n.kind = kind(slices.Index(leaves, p.word()))
		p.failed = p.failed || n.kind < 0
	}
	return n
}

// Convert appends a stored value in the JSON dialect that a format.Decoder reads if Stored is set,
// which allows NaN and strings that are not UTF-8. retyped reports that an interface has held a
// type that JSON lacks.
func (n *Type) Convert(to, from []byte) (_ []byte, retyped bool, _ error) {
	s := source{rest: from}
	to = n.json(to, &s)
	return to, s.retyped, s.end()
}

func appendFloat(to []byte, f float64) []byte {
	if math.IsInf(f, 0) {
		return append(to, map[bool]string{true: "Infinity", false: "-Infinity"}[f > 0]...)
	}
	// The shortest form of a large number ends in zeros, and would become another integer.
	if size := math.Abs(f); size >= 1<<53 && size <= 1<<64 {
		return append(strconv.AppendFloat(to, f, 'f', 0, 64), ".0"...)
	}
	return strconv.AppendFloat(to, f, 'g', -1, 64)
}

func appendBase64(to, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(to, '"'), data), '"')
}

func (n *Type) json(to []byte, s *source) []byte {
	s.depth++
	if s.depth > 2*maxDepth || s.err != nil {
		s.fail(errMalformed)
		return append(to, "null"...)
	}
	defer func() { s.depth-- }()
	if s.key {
		if to, ok := n.keyJSON(to, s); ok {
			return to
		}
	}
	switch n.kind {
	case kindBool:
		return strconv.AppendBool(to, s.take(1)[0] != 0)
	case kindInt:
		return strconv.AppendInt(to, s.varint(), 10)
	case kindUint:
		return strconv.AppendUint(to, s.uvarint(), 10)
	case kindFloat32, kindFloat64:
		if s.printing {
			return AppendNumber(to, n.float(s), n.bits())
		}
		return appendFloat(to, n.float(s))
	case kindString:
		return format.AppendJSONString(to, s.take(s.uvarint()))
	case kindTime:
		return strconv.AppendQuote(to, s.time().Format(time.RFC3339Nano))
	case kindJSON:
		return append(to, s.take(s.uvarint())...)
	case kindBinary:
		return appendBase64(to, s.take(s.uvarint()))
	case kindStruct:
		return n.structJSON(to, s)
	case kindAny:
		if number := int(s.take(1)[0]); number == 1 {
			return append(to, s.take(s.uvarint())...)
		} else if number-2 >= len(dynamic) {
			s.fail(errMalformed)
		} else if number > 1 {
			s.retyped = s.retyped || number-2 >= jsonTypes
			return dynamic[number-2].json(to, s)
		}
	default:
		if count := s.count(); count >= 0 {
			return n.listJSON(to, s, count)
		}
	}
	return append(to, "null"...)
}

func (n *Type) listJSON(to []byte, s *source, count int) []byte {
	switch n.kind {
	case kindBytes:
		return appendBase64(to, s.take(uint64(count)))
	case kindPointer:
		return n.elem.json(to, s)
	}
	parts := make([]string, count)
	for i := range parts {
		if n.kind == kindMap {
			key := n.key.json(nil, s)
			if len(key) == 0 || key[0] != '"' {
				key = format.AppendJSONString(nil, key)
			}
			parts[i] = string(key) + ":"
		}
		parts[i] += string(n.elem.json(nil, s))
	}
	if n.kind == kindMap {
		return fmt.Appendf(to, "{%s}", strings.Join(parts, ","))
	}
	return fmt.Appendf(to, "[%s]", strings.Join(parts, ","))
}

// structJSON puts the members of embedded structs first, so that an outer one of the same name
// wins.
func (n *Type) structJSON(to []byte, s *source) []byte {
	if len(n.fields) == 0 && !s.key {
		s.take(1)
	}
	var embedded, own []string
	for _, f := range n.fields {
		switch value := string(f.json(nil, s)); {
		case f.name[0] == '!':
		case f.name[0] != '@':
			name, _ := url.QueryUnescape(f.name)
			own = append(own, string(format.AppendJSONString(nil, []byte(name)))+":"+value)
		case len(value) > 2 && value[0] == '{':
			embedded = append(embedded, value[1:len(value)-1])
		}
	}
	return fmt.Appendf(to, "{%s}", strings.Join(append(embedded, own...), ","))
}
