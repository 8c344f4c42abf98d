package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Plain escapes the control characters in untrusted text, as in \x1b. Unescaped, they could move
// the cursor, change what a terminal shows, or inject input. Line breaks and tabs are kept.
func Plain(text string) string {
	if !strings.ContainsFunc(text, isControl) && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case r == '\r' && strings.HasPrefix(text[i+1:], "\n"):
		case isControl(r) && r < 0x80:
			fmt.Fprintf(&b, `\x%02x`, r)
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		i += size
	}
	return b.String()
}

// Indented is like Plain, and also indents every line but the first, so that none can pass for the
// next message.
func Indented(text string) string {
	return strings.ReplaceAll(Plain(strings.TrimRight(text, "\r\n")), "\n", "\n    ")
}

// OneLine is like Plain, and also replaces line breaks and tabs by spaces.
func OneLine(text string) string { return Plain(breaksToSpaces.Replace(text)) }

var breaksToSpaces = strings.NewReplacer("\r\n", " ", "\n", " ", "\t", " ")

// isControl reports whether a terminal interprets r instead of showing it. That includes the
// bidirectional overrides, which can disguise the end of a name.
func isControl(r rune) bool {
	return (unicode.IsControl(r) && r != '\n' && r != '\t') || (r >= '\u202a' && r <= '\u202e') ||
		(r >= '\u2066' && r <= '\u2069')
}

// PlainWriter returns a writer that applies Plain to messages. Each write must consist of whole
// characters.
func PlainWriter(w io.Writer) io.Writer { return plainWriter{w} }

// PlainOnTerminal returns a writer for user data, which applies Plain on a terminal and changes
// nothing in a file or pipe. A write may end anywhere, but the last one must end a line.
func PlainOnTerminal(w io.Writer) io.Writer {
	if !Terminal(w) {
		return w
	}
	return &plainLines{to: w}
}

type plainLines struct {
	to   io.Writer
	rest []byte // the incomplete last line
}

func (w *plainLines) Write(p []byte) (int, error) {
	end := bytes.LastIndexByte(p, '\n') + 1
	if end > 0 {
		if _, err := io.WriteString(w.to, Plain(string(w.rest)+string(p[:end]))); err != nil {
			return 0, err
		}
		w.rest = w.rest[:0]
	}
	w.rest = append(w.rest, p[end:]...)
	return len(p), nil
}

// Behind returns the writer underneath a PlainWriter, for callers that send escape sequences. It
// returns any other writer unchanged.
func Behind(w io.Writer) io.Writer {
	if plain, ok := w.(plainWriter); ok {
		return plain.to
	}
	return w
}

type plainWriter struct{ to io.Writer }

func (w plainWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, Plain(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Document returns a JSON document for printing to w. On a terminal, the control characters that
// JSON allows in strings are escaped, as in \u009b, which leaves the document's value unchanged.
func Document(w io.Writer, doc []byte) []byte {
	if !Terminal(w) {
		return doc
	}
	return escapeJSON(doc)
}

func escapeJSON(doc []byte) []byte {
	// JSON already escapes the characters below space. YAML would read the last three as line
	// breaks and a byte order mark.
	needsEscape := func(r rune) bool { return (r >= 0x7f && isControl(r)) || r == 0x2028 || r == 0x2029 || r == 0xfeff }
	if !strings.ContainsFunc(string(doc), needsEscape) {
		return doc
	}
	var b strings.Builder
	for _, r := range string(doc) {
		if needsEscape(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return []byte(b.String())
}
