package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// The scanning functions take the position of a token in the document and return the position after
// it. They validate everything that they skip, so an unread member cannot hide a damaged line.
// Package jsontext takes 1.6 times as long, and rejects NaN.

// maxDepth is the nesting limit of encoding/json.
const maxDepth = 10_000

var errDepth = errors.New("the JSON is nested too deeply")

// at returns the byte at i, or 0 at the end, which is valid nowhere in JSON.
func at(doc []byte, i int) byte {
	if uint(i) < uint(len(doc)) {
		return doc[i]
	}
	return 0
}

func skipSpace(doc []byte, i int) int {
	for i < len(doc) && doc[i] <= ' ' && (doc[i] == ' ' || doc[i] == '\t' || doc[i] == '\r' || doc[i] == '\n') {
		i++
	}
	return i
}

func syntaxError(doc []byte, i int) error {
	if i >= len(doc) {
		return errors.New("invalid JSON: the line ends before the document does, but each needs one line")
	}
	return fmt.Errorf("invalid JSON: unexpected %q at byte %d of the line", doc[i:i+1], i+1)
}

// scanString scans a string. plain reports that it is ASCII without escapes.
func scanString(doc []byte, i int) (end int, plain bool, err error) {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	plain = true
	// stop makes the fast loop stop at non-ASCII bytes, until the first one has been seen.
	stop := uint64(highs)
	for i++; ; i++ {
		// Skip eight bytes at a time, up to a quote, backslash or control character.
		for ; i+8 <= len(doc); i += 8 {
			w := binary.LittleEndian.Uint64(doc[i:])
			found := (((w^('"'*ones))-ones)|((w^('\\'*ones))-ones)|(w-' '*ones))&^w&highs | w&stop
			if found != 0 {
				i += bits.TrailingZeros64(found) / 8
				break
			}
		}
		switch c := at(doc, i); {
		case c == '"':
			return i + 1, plain, nil
		case c < ' ':
			return 0, false, syntaxError(doc, i)
		case c >= utf8.RuneSelf:
			plain, stop = false, 0
		case c == '\\':
			plain = false
			i++
			if at(doc, i) == 'u' && hexAt(doc, i+1) >= 0 {
				i += 4
			} else if escapes[at(doc, i)] == 0 {
				return 0, false, syntaxError(doc, i)
			}
		}
	}
}

var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// hexAt returns the value of four hexadecimal digits, or -1.
func hexAt(doc []byte, i int) rune {
	if i+4 <= len(doc) {
		if u, err := strconv.ParseUint(view(doc[i:i+4]), 16, 16); err == nil {
			return rune(u)
		}
	}
	return -1
}

// unescape returns the content of a string that scanString has found not to be plain. A short
// result is valid until the next call.
func (d *Decoder) unescape(text []byte) ([]byte, error) {
	if !d.Stored {
		if err := d.CheckText(text); err != nil {
			return nil, err
		}
	}
	i := bytes.IndexByte(text, '\\')
	if i < 0 {
		return text, nil
	}
	to := d.scratch[:0]
	if len(text) > MaxCopied { // Text will not copy it
		to = make([]byte, 0, len(text))
	}
	for ; i >= 0; i = bytes.IndexByte(text, '\\') {
		to, text = append(to, text[:i]...), text[i+1:]
		if text[0] != 'u' {
			to, text = append(to, escapes[text[0]]), text[1:]
			continue
		}
		r := hexAt(text, 1)
		text = text[5:]
		if utf16.IsSurrogate(r) && bytes.HasPrefix(text, []byte(`\u`)) {
			if pair := utf16.DecodeRune(r, hexAt(text, 2)); pair != utf8.RuneError {
				r, text = pair, text[6:]
			}
		}
		to = utf8.AppendRune(to, r)
	}
	to = append(to, text...)
	if cap(to) <= MaxCopied {
		d.scratch = to
	}
	return to, nil
}

// str reads a string. A short result is valid until the next call.
func (d *Decoder) str(i int) (text []byte, end int, err error) {
	end, plain, err := scanString(d.doc, i)
	if err != nil {
		return nil, 0, err
	}
	text = d.doc[i+1 : end-1]
	if !plain {
		text, err = d.unescape(text)
	}
	return text, end, err
}

// scanNumber scans a number. It accepts NaN and Infinity, which Python and DuckDB write.
func scanNumber(doc []byte, i int) (int, error) {
	if at(doc, i) == '-' {
		i++
	}
	switch c := at(doc, i); {
	case c == '0':
		i++
	case c-'0' <= 9:
		i = skipDigits(doc, i)
	case c == 'N' && at(doc, i-1) != '-':
		return scanWord(doc, i, "NaN")
	default:
		return scanWord(doc, i, "Infinity")
	}
	if at(doc, i) == '.' {
		i++
		if at(doc, i)-'0' > 9 {
			return 0, syntaxError(doc, i)
		}
		i = skipDigits(doc, i)
	}
	if at(doc, i)|0x20 == 'e' {
		i++
		if at(doc, i) == '+' || at(doc, i) == '-' {
			i++
		}
		if at(doc, i)-'0' > 9 {
			return 0, syntaxError(doc, i)
		}
		i = skipDigits(doc, i)
	}
	return i, nil
}

func skipDigits(doc []byte, i int) int {
	for i < len(doc) && doc[i]-'0' <= 9 {
		i++
	}
	return i
}

func scanWord(doc []byte, i int, word string) (int, error) {
	for n := range len(word) {
		if at(doc, i+n) != word[n] {
			return 0, syntaxError(doc, i+n)
		}
	}
	return i + len(word), nil
}

// skip validates and skips any value.
func (d *Decoder) skip(i int) (end int, err error) {
	switch at(d.doc, i) {
	case '"':
		end, _, err = scanString(d.doc, i)
		return end, err
	case '{':
		return d.members(i, func(_, _ int, _ bool, i int) (int, error) { return d.skip(i) })
	case '[':
		return d.elements(i, d.skip)
	case 't':
		return scanWord(d.doc, i, "true")
	case 'f':
		return scanWord(d.doc, i, "false")
	case 'n':
		return scanWord(d.doc, i, "null")
	}
	return scanNumber(d.doc, i)
}

// members scans an object. For each member it calls member with the byte range of the name and the
// position of the value.
func (d *Decoder) members(i int, member func(from, to int, plain bool, i int) (int, error)) (int, error) {
	doc := d.doc
	d.depth++
	if d.depth > maxDepth {
		return 0, errDepth
	}
	for i = skipSpace(doc, i+1); at(doc, i) != '}'; {
		if at(doc, i) != '"' {
			return 0, syntaxError(doc, i)
		}
		end, plain, err := scanString(doc, i)
		if err != nil {
			return 0, err
		}
		colon := skipSpace(doc, end)
		if at(doc, colon) != ':' {
			return 0, syntaxError(doc, colon)
		}
		if i, err = member(i+1, end-1, plain, skipSpace(doc, colon+1)); err != nil {
			return 0, err
		}
		i = skipSpace(doc, i)
		if at(doc, i) == '}' {
			break
		} else if at(doc, i) != ',' {
			return 0, syntaxError(doc, i)
		}
		i = skipSpace(doc, i+1)
		if at(doc, i) == '}' {
			return 0, syntaxError(doc, i)
		}
	}
	d.depth--
	return i + 1, nil
}

// elements calls element with the position of each element of an array.
func (d *Decoder) elements(i int, element func(i int) (int, error)) (_ int, err error) {
	doc := d.doc
	d.depth++
	if d.depth > maxDepth {
		return 0, errDepth
	}
	i = skipSpace(doc, i+1)
	if at(doc, i) != ']' {
		for {
			if i, err = element(i); err != nil {
				return 0, err
			}
			i = skipSpace(doc, i)
			if at(doc, i) != ',' {
				break
			}
			i = skipSpace(doc, i+1)
		}
	}
	if at(doc, i) != ']' {
		return 0, syntaxError(doc, i)
	}
	d.depth--
	return i + 1, nil
}

// AppendJSONString quotes text. Unlike encoding/json, it keeps bytes that are not UTF-8.
func AppendJSONString(to, text []byte) []byte {
	to = append(to, '"')
	for _, c := range text {
		switch {
		case c == '"', c == '\\':
			to = append(to, '\\', c)
		case c == '\t':
			to = append(to, `\t`...)
		case c == '\n':
			to = append(to, `\n`...)
		case c < ' ':
			to = fmt.Appendf(to, `\u%04x`, c)
		default:
			to = append(to, c)
		}
	}
	return append(to, '"')
}
