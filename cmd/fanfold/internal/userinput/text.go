// Package userinput parses what users type, and what their editors, spreadsheets and shells save:
// text, JSON, durations, times and flag values. It converts an encoding that it can identify with
// certainty, and rejects other input with the position and cause of the error.
package userinput

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var (
	bomUTF8    = []byte("\xef\xbb\xbf")
	bomUTF32LE = []byte("\xff\xfe\x00\x00")
	bomUTF32BE = []byte("\x00\x00\xfe\xff")
)

// Text returns raw as UTF-8, without a byte order mark and with LF line endings. UTF-16 with
// a mark is converted. Any other encoding is an error, because converting it would be a guess.
func Text(raw []byte) ([]byte, error) {
	if bytes.HasPrefix(raw, bomUTF32LE) || bytes.HasPrefix(raw, bomUTF32BE) {
		return nil, errors.New("the text is UTF-32: save it as UTF-8")
	}
	if len(raw) >= 2 && (raw[0] == 0) != (raw[1] == 0) {
		return nil, errors.New("the text looks like UTF-16 without a byte order mark: save it as UTF-8")
	}
	isUTF16 := hasUTF16Mark(raw)
	raw, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	if err != nil || (isUTF16 && bytes.ContainsRune(raw, utf8.RuneError)) { // the decoder's mark for damage
		return nil, errors.New("the UTF-16 text has an incomplete character: save it as UTF-8")
	}
	for bytes.HasPrefix(raw, bomUTF8) { // concatenated files may have two
		raw = raw[len(bomUTF8):]
	}
	if !utf8.Valid(raw) {
		return nil, notUTF8(raw)
	}
	return bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n")), nil
}

// Shrinks reports whether Text may make a text that starts with head much shorter.
func Shrinks(head []byte) bool { return hasUTF16Mark(head) || bytes.Contains(head, []byte("\r\n")) }

func hasUTF16Mark(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff"))
}

// notUTF8 returns an error with the offset of the first invalid byte, and the likely encoding.
func notUTF8(raw []byte) error {
	at := 0
	for {
		r, size := utf8.DecodeRune(raw[at:])
		if r == utf8.RuneError && size <= 1 {
			break
		}
		at += size
	}
	looks := "Latin-1"
	switch b := raw[at]; {
	case bytes.HasPrefix(raw, []byte("\x1f\x8b")):
		looks = "gzip: decompress it first"
	case !utf8.FullRune(raw[at:]) && len(raw)-at > 1:
		looks = "truncated text"
	case bytes.IndexByte(raw, 0) >= 0:
		looks = "binary data"
	case b < 0xa0:
		looks = "Windows-1252"
	}
	return fmt.Errorf("not UTF-8 at byte %d; it looks like %s", at, looks)
}
