package userinput

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// JSON returns the JSON document in raw, without surrounding white space. An error names the line,
// column and cause.
func JSON(raw []byte) ([]byte, error) {
	text, err := Text(raw)
	if err != nil {
		return nil, err
	}
	doc := bytes.TrimSpace(text)
	if json.Valid(doc) {
		return doc, nil
	}
	if len(doc) == 0 {
		return nil, errors.New("line 1, column 1: the input is empty; use null for no value")
	}
	at, cause := diagnose(text)
	return nil, fmt.Errorf("%s: %s", position(text, at), cause)
}

// Input is like JSON, for job inputs. It also rejects unpaired surrogates, while the user can still
// fix them.
func Input(raw []byte) ([]byte, error) {
	doc, err := JSON(raw)
	if err != nil {
		return nil, err
	}
	if at := unpairedSurrogate(doc); at >= 0 {
		return nil, fmt.Errorf(`%s: %s is an unpaired surrogate: the text may have been truncated or wrongly encoded`,
			position(doc, at), doc[at:at+6])
	}
	return doc, nil
}

// unpairedSurrogate returns the offset of the first unpaired \ud800 to \udfff escape in a valid
// document, or -1. Decoders silently replace such an escape with U+FFFD. Python writes them for
// file names that are not UTF-8.
func unpairedSurrogate(doc []byte) int {
	half := func(at int) rune {
		if len(doc) < at+6 || doc[at] != '\\' || doc[at+1] != 'u' {
			return 0
		}
		n, _ := strconv.ParseUint(string(doc[at+2:at+6]), 16, 16)
		return rune(n)
	}
	for at := 0; ; at += 2 {
		next := bytes.IndexByte(doc[at:], '\\')
		if next < 0 {
			return -1
		}
		at += next
		if r := half(at); utf16.IsSurrogate(r) {
			if utf16.DecodeRune(r, half(at+6)) == unicode.ReplacementChar {
				return at
			}
			at += 10 // skip the pair; the loop adds the other 2
		}
	}
}

// position formats the line and column of a byte offset. Columns count characters.
func position(text []byte, at int) string {
	line, column := portable.Position(text, at)
	return fmt.Sprintf("line %d, column %d", line, column)
}

// diagnose returns the offset and cause of the first error in invalid JSON.
func diagnose(text []byte) (at int, cause string) {
	failed := portable.CheckJSON(text)
	if failed == nil {
		return 0, "invalid JSON"
	}
	if failed.Context == portable.Truncated && bytes.ContainsAny(text, `"[{`) {
		end := len(bytes.TrimRightFunc(text, unicode.IsSpace))
		return end, "unexpected end of input: a closing quote, bracket or brace is missing"
	}
	at = failed.Offset
	c, _ := utf8.DecodeRune(text[at:])
	before := bytes.TrimRightFunc(text[:at], unicode.IsSpace)
	switch {
	case failed.Context == portable.TooDeep:
		return at, "nested too deeply: the maximum is 10000 levels"
	case (c == '}' || c == ']' || c == ',') && bytes.HasSuffix(before, []byte(",")):
		return len(before) - 1, "extra comma: remove it"
	case c == '/', c == '#':
		return at, "JSON does not allow comments: remove it"
	case c == '\'':
		return at, `single-quoted string: JSON requires "double quotes"`
	case strings.ContainsRune("“”„‟‘’«»", c):
		return at, fmt.Sprintf(`typographic quote (%c): JSON requires the plain "`, c)
	case c == '\n' && failed.Context == portable.InString:
		return at, `line break inside a string: use \n, or close the quote`
	case c == '\t' && failed.Context == portable.InString:
		return at, `tab inside a string: use \t`
	case failed.Context == portable.InEscape, failed.Context == portable.InHexEscape:
		return max(0,
			bytes.LastIndexByte(text[:at], '\\')), `unescaped backslash inside a string, as in a Windows path: use \\`
	case c >= '0' && c <= '9' && bytes.HasSuffix(text[:at], []byte("0")):
		return at - 1, `number with a leading 0: remove the 0, or put the value in "quotes"`
	case c > unicode.MaxASCII && (unicode.IsSpace(c) || unicode.Is(unicode.Cf, c)):
		return at, fmt.Sprintf("invisible character (%U): remove it, or use a plain space", c)
	case failed.Context == portable.AfterDocument:
		return at, fmt.Sprintf("unexpected %q after the end of the document", c)
	}
	if start, word := wordAround(text, at); word != "" {
		switch strings.ToLower(word) {
		case "true", "false", "null":
			return start, fmt.Sprintf("write %s in lowercase", strings.ToLower(word))
		case "none", "nil", "undefined":
			return start, fmt.Sprintf("%s is not valid JSON: use null", word)
		case "nan", "inf", "infinity":
			return start, fmt.Sprintf("%s is not a JSON number: use null or a string", word)
		}
		if unicode.IsLetter(c) && at == start {
			return start, fmt.Sprintf(`%.40s needs "quotes"`, word)
		}
	}
	return at, failed.Error()
}

// wordAround returns the word of ASCII letters around an offset, and where it begins.
func wordAround(text []byte, at int) (start int, word string) {
	letter := func(c byte) bool { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' }
	start, end := at, at
	for start > 0 && letter(text[start-1]) {
		start--
	}
	for end < len(text) && letter(text[end]) {
		end++
	}
	return start, string(text[start:end])
}
