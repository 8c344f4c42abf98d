package jsontype

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"unicode/utf8"
)

// scanner reads the tokens of a JSON document. Each method first skips white space. After a method
// has reported a syntax error, the position is undefined.
type scanner struct {
	doc []byte
	at  int
}

// peek returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.doc); s.at++ {
		if c := s.doc[s.at]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (s *scanner) atEnd() bool { return s.peek() == 0 && s.at == len(s.doc) }

// take consumes c if it is next.
func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

// literal consumes a word if it is next.
func (s *scanner) literal(word string) bool {
	if s.peek() != word[0] || string(s.doc[s.at:min(s.at+len(word), len(s.doc))]) != word {
		return false
	}
	s.at += len(word)
	return true
}

// list reads an array or an object, and calls element to read each element or member.
func (s *scanner) list(opening, closing byte, element func() bool) bool {
	if !s.take(opening) {
		return false
	}
	if s.take(closing) {
		return true
	}
	for element() {
		if !s.take(',') {
			return s.take(closing)
		}
	}
	return false
}

// number returns the next number, or nil if there is none.
func (s *scanner) number() []byte {
	s.peek()
	start := s.at
	s.oneOf('-', '-')
	ok := s.oneOf('0', '0') || s.digits()
	if s.oneOf('.', '.') {
		ok = ok && s.digits()
	}
	if s.oneOf('e', 'E') {
		s.oneOf('+', '-')
		ok = ok && s.digits()
	}
	if !ok {
		return nil
	}
	return s.doc[start:s.at]
}

// oneOf consumes the next byte if it is a or b. It skips no white space, and neither does digits.
func (s *scanner) oneOf(a, b byte) bool {
	if s.at == len(s.doc) || (s.doc[s.at] != a && s.doc[s.at] != b) {
		return false
	}
	s.at++
	return true
}

func (s *scanner) digits() bool {
	start := s.at
	for s.at < len(s.doc) && s.doc[s.at]-'0' <= 9 {
		s.at++
	}
	return s.at > start
}

// quoted returns the next string with its quotation marks, or nil if there is none. If plain is true,
// it is valid and stands for itself. Otherwise it has not been checked.
func (s *scanner) quoted() (token []byte, plain bool) {
	if s.peek() != '"' {
		return nil, false
	}
	start := s.at
	if n := bytes.IndexByte(s.doc[start+1:], '"'); n >= 0 && isPlain(s.doc[start+1:][:n]) {
		s.at += n + 2
		return s.doc[start:s.at], true
	}
	for s.at++; s.at < len(s.doc); s.at++ {
		switch s.doc[s.at] {
		case '\\':
			s.at++
		case '"':
			s.at++
			return s.doc[start:s.at], false
		}
	}
	s.at = len(s.doc)
	return nil, false
}

// isPlain reports whether text is UTF-8 without backslashes and control characters.
func isPlain(text []byte) bool {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	var all uint64
	rest := text
	for ; len(rest) >= 8; rest = rest[8:] {
		x := binary.LittleEndian.Uint64(rest)
		y := x ^ '\\'*ones
		if ((x-' '*ones)&^x|(y-ones)&^y)&highBits != 0 { // a byte of x is below ' ', or one of y is 0
			return false
		}
		all |= x
	}
	for _, c := range rest {
		if c < ' ' || c == '\\' {
			return false
		}
		all |= uint64(c)
	}
	return all&highBits == 0 || utf8.Valid(text)
}

// text returns the value of the next string. It may point into the document.
func (s *scanner) text() (_ []byte, ok bool) {
	token, plain := s.quoted()
	if plain {
		return token[1 : len(token)-1], true
	}
	var text string
	err := json.Unmarshal(token, &text)
	return []byte(text), err == nil
}

// maxSkippedDepth limits the nesting of a value that no field receives.
const maxSkippedDepth = 100

// skip checks and skips the next value.
func (s *scanner) skip(depth int) bool {
	switch c := s.peek(); {
	case depth == 0:
		return false
	case c == '"':
		token, plain := s.quoted()
		return plain || json.Valid(token)
	case c == '[':
		return s.list('[', ']', func() bool { return s.skip(depth - 1) })
	case c == '{':
		return s.list('{', '}', func() bool { return s.peek() == '"' && s.skip(1) && s.take(':') && s.skip(depth-1) })
	}
	return s.literal("true") || s.literal("false") || s.literal("null") || s.number() != nil
}
