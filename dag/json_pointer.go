package dag

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// PartitionOf returns a task's partition (fairness key): the scalar in doc that a JSON pointer (RFC
// 6901) refers to, as text. A string is unquoted, and a number or boolean is taken verbatim. The
// result is "" for a missing value, null, a list or an object. It is truncated to 255 bytes.
//
// Numbers are never converted to floats, so the same bytes give the same text on every machine. The
// document is read once, however deep the pointer is.
func PartitionOf(doc []byte, pointer string) string {
	value := doc
	if tokens := pointerTokens(pointer); len(tokens) > 0 {
		w := newWindow(Bytes(doc))
		from, to, err := w.pick(tokens, 0)
		if err != nil || w.end() != nil {
			return ""
		}
		value = doc[from:to]
	}
	value = bytes.TrimSpace(value)
	switch {
	case len(value) == 0 || value[0] == '{' || value[0] == '[' || value[0] == 'n':
		return ""
	case value[0] != '"':
		return cutName(string(value))
	}
	var text string
	if json.Unmarshal(value, &text) != nil {
		return ""
	}
	return cutName(strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return '_'
		}
		return r
	}, text))
}

// pick consumes a value, and returns the byte range of the part that the pointer tokens refer to.
// The range is empty if there is no such part. Of members with the same name, the last wins. outer
// is the number of open brackets around the value. The whole document must be in the window.
func (w *window) pick(tokens []string, outer int) (from, to int, err error) {
	c, err := w.token()
	if err != nil || len(tokens) == 0 || (c != '{' && c != '[') {
		from = w.pos
		if err = w.value(outer); err != nil || len(tokens) > 0 {
			return 0, 0, err
		}
		return from, w.pos, nil
	}
	w.pos++
	item := -1
	if c == '[' {
		item = itemOf(tokens[0])
	}
	empty, err := w.first(c)
	for i, more := 0, !empty; more && err == nil; i++ {
		if i == item || (c == '{' && w.named(tokens[0])) {
			from, to, err = w.pick(tokens[1:], outer+1)
		} else {
			err = w.value(outer + 1)
		}
		if err == nil {
			more, err = w.separator(c)
		}
	}
	return from, to, err
}

// itemOf returns the list index that a pointer token denotes, or -1.
func itemOf(token string) int {
	i, err := strconv.ParseUint(token, 10, 31)
	if err != nil {
		return -1
	}
	return int(i)
}

// named reports whether the most recently consumed member has the given name.
func (w *window) named(name string) bool {
	raw := w.buf[w.member[0]:w.member[1]]
	if bytes.IndexByte(raw, '\\') < 0 && utf8.Valid(raw) {
		return string(raw) == name
	}
	var text string
	return json.Unmarshal(w.buf[w.member[0]-1:w.member[1]+1], &text) == nil && text == name
}

// ValidPointer reports whether p is a valid JSON pointer of at most 255 bytes, as
// Options.PartitionBy requires. A pointer is empty or has a slash before each name, and escapes ~
// and / as ~0 and ~1.
func ValidPointer(p string) bool {
	if (p != "" && p[0] != '/') || len(p) > MaxName || !utf8.ValidString(p) {
		return false
	}
	for i := range len(p) {
		if p[i] == '~' && (i+1 == len(p) || (p[i+1] != '0' && p[i+1] != '1')) {
			return false
		}
	}
	return true
}

var (
	escape   = strings.NewReplacer("~", "~0", "/", "~1")
	unescape = strings.NewReplacer("~1", "/", "~0", "~")
)

// Pointer returns the JSON pointer for a path of member names.
func Pointer(names ...string) string {
	var p strings.Builder
	for _, name := range names {
		p.WriteByte('/')
		_, _ = escape.WriteString(&p, name)
	}
	return p.String()
}

func pointerTokens(p string) []string {
	if p == "" {
		return nil
	}
	tokens := strings.Split(p[1:], "/")
	for i, t := range tokens {
		tokens[i] = unescape.Replace(t)
	}
	return tokens
}

// cutName truncates s to MaxName bytes, at a character boundary.
func cutName(s string) string {
	if len(s) <= MaxName {
		return s
	}
	n := MaxName
	for n > 0 && !utf8.RuneStart(s[n]) {
		n--
	}
	return s[:n]
}

// Part returns the part of a document that a JSON pointer refers to, or null if there is none. If
// the pointer passes through a value that the SDK's codec has encoded, Part returns that value with
// the rest of the pointer in its member "$at", for the decoder to follow.
func Part(doc []byte, pointer string) []byte {
	tokens := pointerTokens(pointer)
	if bytes.Contains(doc, encodedMark) {
		for n := range tokens {
			if value := pickPart(doc, tokens[:n]); bytes.HasPrefix(value, encodedMark) {
				return withRest(value, tokens[n:])
			}
		}
	}
	return pickPart(doc, tokens)
}

func pickPart(doc []byte, tokens []string) []byte {
	w := newWindow(Bytes(doc))
	from, to, err := w.pick(tokens, 0)
	if err != nil || from == to {
		return []byte("null")
	}
	return bytes.TrimSpace(doc[from:to])
}

// withRest appends the pointer tokens to the "$at" member of an encoded value.
func withRest(value []byte, tokens []string) []byte {
	members := make(map[string]json.RawMessage)
	if json.Unmarshal(value, &members) != nil {
		return []byte("null")
	}
	// The value already has a pointer if it came from an earlier pick.
	var at string
	if json.Unmarshal(members["$at"], &at) != nil {
		at = ""
	}
	rest := portable.AppendString(nil, at+Pointer(tokens...))
	i := bytes.LastIndex(value, []byte(`,"$at":`))
	if i < 0 {
		i = bytes.LastIndexByte(value, '}')
	}
	return append(append(append(bytes.Clone(value[:i]), `,"$at":`...), rest...), '}')
}
