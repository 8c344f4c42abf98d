package dashboard

import (
	"bytes"
	"fmt"
	"unicode/utf8"
)

// altersLayout reports whether r changes the direction of the text after it, or starts a new line
// or paragraph where a newline would not.
func altersLayout(r rune) bool {
	return (r >= '\u2028' && r <= '\u202e') || (r >= '\u2066' && r <= '\u2069')
}

// escapeDirection shows such characters in a rendered page as the command line does, as in \u202e.
// Attributes and text areas stay as they are, because forms send them back.
//
// It works on the page and not on each value, so that no template can forget it. The templates have
// escaped every < and > that does not delimit a tag.
func escapeDirection(page []byte) []byte {
	if !bytes.ContainsFunc(page, altersLayout) {
		return page
	}
	out := make([]byte, 0, len(page)+64)
	text := true
	for i, tag := 0, 0; i < len(page); {
		r, size := utf8.DecodeRune(page[i:])
		switch r {
		case '<':
			text, tag = false, i
		case '>':
			text = !bytes.HasPrefix(page[tag:], []byte("<textarea"))
		}
		if text && altersLayout(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = append(out, page[i:i+size]...)
		}
		i += size
	}
	return out
}
