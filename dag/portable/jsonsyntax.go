package portable

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// This file locates the first syntax error in a JSON document, for error
// messages. The offsets and texts of encoding/json's errors are no basis for them: they differ
// between Go versions. The texts here can reach the replicated state, and must not change.

// maxJSONDepth is the nesting limit of encoding/json.
const maxJSONDepth = 10_000

// SyntaxContext says what was being read when an error occurred.
type SyntaxContext string

// The contexts that callers tell apart. There are others.
const (
	Truncated     SyntaxContext = "unexpected end of JSON input"
	TooDeep       SyntaxContext = "exceeded max depth"
	InString      SyntaxContext = "in string literal"
	InEscape      SyntaxContext = "in string escape code"
	InHexEscape   SyntaxContext = `in \u hexadecimal character escape`
	AfterDocument SyntaxContext = "after top-level value"
)

// SyntaxError is a syntax error.
type SyntaxError struct {
	Offset  int  // of the invalid character, or of the last byte of a truncated document
	Char    rune // the invalid character
	Context SyntaxContext
}

func (e *SyntaxError) Error() string {
	if e.Context == Truncated {
		return string(Truncated)
	}
	return Sprintf("invalid character %q %s", e.Char, e.Context)
}

// CheckJSON returns the first error in doc, or nil if json.Valid accepts it.
func CheckJSON(doc []byte) *SyntaxError {
	s := scanner{doc: doc}
	if s.value(0); s.at < len(doc) {
		s.fail(AfterDocument)
	}
	return s.err
}

// Position returns the line and column of a byte offset, both from 1. Columns count characters.
func Position(doc []byte, offset int) (line, column int) {
	before := doc[:offset]
	return 1 + bytes.Count(before, []byte("\n")), 1 + utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])
}

const (
	space  = " \t\r\n"
	digits = "0123456789"
)

// scanner consumes nothing after its first error, so its methods need not check for one.
type scanner struct {
	doc []byte
	at  int
	err *SyntaxError
}

func (s *scanner) fail(c SyntaxContext) {
	switch {
	case s.err != nil:
	case s.at == len(s.doc):
		s.err = &SyntaxError{Offset: max(s.at-1, 0), Context: Truncated}
	default:
		char, _ := utf8.DecodeRune(s.doc[s.at:])
		s.err = &SyntaxError{s.at, char, c}
	}
	s.at = len(s.doc)
}

// next reports whether the next byte is in set.
func (s *scanner) next(set string) bool {
	return s.at < len(s.doc) && strings.IndexByte(set, s.doc[s.at]) >= 0
}

// accept consumes the next byte if it is in set.
func (s *scanner) accept(set string) bool {
	found := s.next(set)
	if found {
		s.at++
	}
	return found
}

func (s *scanner) expect(set string, c SyntaxContext) {
	if !s.accept(set) {
		s.fail(c)
	}
}

func (s *scanner) skip(set string) {
	for s.next(set) {
		s.at++
	}
}

// value consumes a value and the white space around it.
func (s *scanner) value(depth int) {
	s.skip(space)
	switch {
	case depth == maxJSONDepth && s.next("[{"):
		s.fail(TooDeep)
	case s.accept("["):
		s.list(depth+1, s.value, "]", "after array element")
	case s.accept("{"):
		s.list(depth+1, s.member, "}", "after object key:value pair")
	case s.accept(`"`):
		s.restOfString()
	case s.next("-" + digits):
		s.number()
	case s.next("t"):
		s.literal("true")
	case s.next("f"):
		s.literal("false")
	case s.next("n"):
		s.literal("null")
	default:
		s.fail("looking for beginning of value")
	}
	s.skip(space)
}

func (s *scanner) list(depth int, element func(depth int), end string, afterElement SyntaxContext) {
	s.skip(space)
	for more := !s.next(end); more; more = s.accept(",") {
		element(depth)
	}
	s.expect(end, afterElement)
}

func (s *scanner) member(depth int) {
	s.skip(space)
	s.expect(`"`, "looking for beginning of object key string")
	s.restOfString()
	s.skip(space)
	s.expect(":", "after object key")
	s.value(depth)
}

func (s *scanner) restOfString() {
	for s.at < len(s.doc) && s.doc[s.at] >= ' ' && s.doc[s.at] != '"' {
		switch {
		case !s.accept(`\`):
			s.at++
		case s.accept("u"):
			for range 4 {
				s.expect(digits+"abcdefABCDEF", InHexEscape)
			}
		default:
			s.expect(`"\/bfnrt`, InEscape)
		}
	}
	s.expect(`"`, InString)
}

func (s *scanner) number() {
	s.accept("-")
	if !s.accept("0") {
		s.expect(digits, "in numeric literal")
		s.skip(digits)
	}
	if s.accept(".") {
		s.expect(digits, "after decimal point in numeric literal")
		s.skip(digits)
	}
	if s.accept("eE") {
		s.accept("+-")
		s.expect(digits, "in exponent of numeric literal")
		s.skip(digits)
	}
}

func (s *scanner) literal(word string) {
	for i, c := range word {
		if !s.accept(word[i : i+1]) {
			s.fail(SyntaxContext(Sprintf("in literal %s (expecting %q)", word, c)))
		}
	}
}
