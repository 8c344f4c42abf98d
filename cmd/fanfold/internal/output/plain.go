package output

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Plain makes control characters of users' text visible, as \x1b: raw, they move the cursor, change what a terminal
// shows, or make it type. Line breaks and tabs stay.
func Plain(text string) string {
	if !strings.ContainsFunc(text, steers) && utf8.ValidString(text) {
		return text
	}
	var b strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\x%02x`, text[i])
		case r == '\r' && strings.HasPrefix(text[i+1:], "\n"):
		case steers(r) && r < 0x80:
			fmt.Fprintf(&b, `\x%02x`, r)
		case steers(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		i += size
	}
	return b.String()
}

// steers reports characters that a terminal obeys instead of showing them. Those that turn the direction of what follows are
// among them: they let a name end in another way than it is read.
func steers(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || r >= '\u202a' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069'
}

// PlainWriter is a writer of messages for people: what is written to it arrives as Plain has it. Each write is to be of
// whole characters.
func PlainWriter(w io.Writer) io.Writer { return plainWriter{w} }

// PlainOnTerminal returns a writer for users' data: unchanged in a file or pipe, and as Plain has it
// on a terminal. A write may end anywhere, and the last must end a line.
func PlainOnTerminal(w io.Writer) io.Writer {
	if !Terminal(w) {
		return w
	}
	return &plainLines{to: w}
}

type plainLines struct {
	to   io.Writer
	rest []byte // of an unfinished line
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

// Behind is what a PlainWriter writes to, for who steers a terminal there, and of any other writer itself.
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

// Document is a JSON document as it is to be printed to w: as it is, and on a terminal with the control characters that
// JSON allows inside of texts as \u009b, which is the same document.
func Document(w io.Writer, doc []byte) []byte {
	if !Terminal(w) {
		return doc
	}
	return escaped(doc)
}

func escaped(doc []byte) []byte {
	// Below a space JSON has them escaped. YAML takes the last three for line ends and a mark.
	steering := func(r rune) bool { return r >= 0x7f && steers(r) || r == 0x2028 || r == 0x2029 || r == 0xfeff }
	if !strings.ContainsFunc(string(doc), steering) {
		return doc
	}
	var b strings.Builder
	for _, r := range string(doc) {
		if steering(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return []byte(b.String())
}
