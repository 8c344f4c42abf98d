// Package userinput reads what people type, and what their editors, spreadsheets and shells save: texts, JSON documents,
// spans and points of time. What is marked is read as it was meant; what is not is refused, with the place and the cause.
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
	markUTF8    = []byte("\xef\xbb\xbf")
	markUTF32LE = []byte("\xff\xfe\x00\x00")
	markUTF32BE = []byte("\x00\x00\xfe\xff")
)

// Text is what a file holds, as UTF-8 without a byte order mark and with plain line ends. A file in UTF-16 is
// translated, since it says so; any other that is not UTF-8 is an error: what it means would be a guess.
func Text(raw []byte) ([]byte, error) {
	if bytes.HasPrefix(raw, markUTF32LE) || bytes.HasPrefix(raw, markUTF32BE) {
		return nil, errors.New("the text is UTF-32: save it as UTF-8")
	}
	if order := wide(raw); order != nil {
		var err error
		if raw, err = fromUTF16(raw, order); err != nil {
			return nil, err
		}
	}
	for bytes.HasPrefix(raw, markUTF8) { // two, where files were put together
		raw = raw[len(markUTF8):]
	}
	if !utf8.Valid(raw) {
		return nil, notUTF8(raw)
	}
	if bytes.Contains(raw, []byte("\r\n")) {
		raw = bytes.ReplaceAll(raw, []byte("\r\n"), []byte("\n"))
	}
	return raw, nil
}

// wide is the byte order of a text in UTF-16, nil for others. Without a mark it is told by a first character of ASCII:
// no text has a NUL beside it.
func wide(raw []byte) binary.ByteOrder {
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
			if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
				return nil, fmt.Errorf("the UTF-16 text has an unpaired surrogate at byte %d: save it as UTF-8", i)
			}
			i += 2
		}
		out = utf8.AppendRune(out, r)
	}
	return out, nil
}

// notUTF8 says where a text stops being UTF-8, and what it may be instead.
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
