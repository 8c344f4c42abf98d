// Package userinput parses what users type, and what their editors, spreadsheets and shells save:
// text, JSON, durations, times and flag values. It converts an encoding that it can identify with
// certainty, and rejects other input with the position and cause of the error.
package userinput

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"unicode/utf16"
	"unicode/utf8"
)

var (
	bomUTF8    = []byte("\xef\xbb\xbf")
	bomUTF32LE = []byte("\xff\xfe\x00\x00")
	bomUTF32BE = []byte("\x00\x00\xfe\xff")
)

// Text returns raw as UTF-8, without a byte order mark and with LF line endings. UTF-16 is
// converted. Any other encoding is an error, because converting it would be a guess.
func Text(raw []byte) ([]byte, error) {
	if bytes.HasPrefix(raw, bomUTF32LE) || bytes.HasPrefix(raw, bomUTF32BE) {
		return nil, errors.New("the text is UTF-32: save it as UTF-8")
	}
	if order := utf16Order(raw); order != nil {
		var err error
		if raw, err = fromUTF16(raw, order); err != nil {
			return nil, err
		}
	}
	for bytes.HasPrefix(raw, bomUTF8) { // concatenated files may have two
		raw = raw[len(bomUTF8):]
	}
	if !utf8.Valid(raw) {
		return nil, notUTF8(raw)
	}
	if bytes.Contains(raw, []byte("\r\n")) {
		raw = bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))
	}
	return raw, nil
}

// utf16Order returns the byte order of UTF-16 text, or nil for other text. Without a byte order
// mark, UTF-16 is recognized by a first ASCII character next to a NUL byte, which no other text
// has.
func utf16Order(raw []byte) binary.ByteOrder {
	if len(raw) < 2 {
		return nil
	}
	switch {
	case raw[0] == 0xff && raw[1] == 0xfe, raw[0] != 0 && raw[0] < 0x80 && raw[1] == 0:
		return binary.LittleEndian
	case raw[0] == 0xfe && raw[1] == 0xff, raw[0] == 0 && raw[1] != 0 && raw[1] < 0x80:
		return binary.BigEndian
	}
	return nil
}

func fromUTF16(raw []byte, order binary.ByteOrder) ([]byte, error) {
	if len(raw)%2 != 0 {
		return nil, fmt.Errorf("the UTF-16 text ends in the middle of a character at byte %d: save it as UTF-8", len(raw)-1)
	}
	out := make([]byte, 0, len(raw)/2+len(raw)/8)
	for i := 0; i < len(raw); i += 2 {
		r := rune(order.Uint16(raw[i:]))
		if utf16.IsSurrogate(r) {
			low := rune(0)
			if i+4 <= len(raw) {
				low = rune(order.Uint16(raw[i+2:]))
			}
			r = utf16.DecodeRune(r, low)
			if r == utf8.RuneError {
				return nil, fmt.Errorf("the UTF-16 text has an unpaired surrogate at byte %d: save it as UTF-8", i)
			}
			i += 2
		}
		out = utf8.AppendRune(out, r)
	}
	return out, nil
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
