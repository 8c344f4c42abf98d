package textformat

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/ianaindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const utf8BOM = "\ufeff"

// encodingNamed returns the encoding with the given name, or nil for UTF-8.
func encodingNamed(name string) (encoding.Encoding, error) {
	// IANA's names come first, because HTML takes iso-8859-1 for windows-1252, and lacks cp850.
	e, _ := ianaindex.IANA.Encoding(name)
	if e == nil || strings.EqualFold(name, "utf-16") { // Windows writes it in little-endian order
		e, _ = htmlindex.Get(name)
	}
	switch {
	case name == "", e == unicode.UTF8:
		return nil, nil
	case e == nil, e == encoding.Replacement:
		return nil, fmt.Errorf("unknown ReadOptions.Encoding %q: "+
			"use a name such as utf-16le, windows-1252 or shift_jis", name)
	}
	return e, nil
}

func hasUTF16Mark(head []byte) bool {
	return bytes.HasPrefix(head, []byte("\xff\xfe")) || bytes.HasPrefix(head, []byte("\xfe\xff"))
}

// encodingOf returns the encoding of a file that begins with head, or nil for UTF-8. A byte order
// mark takes precedence over the name.
func encodingOf(head []byte, name string) (encoding.Encoding, error) {
	switch {
	case bytes.HasPrefix(head, []byte(utf8BOM)):
		return nil, nil
	case hasUTF16Mark(head):
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM), nil
	case name != "":
		return encodingNamed(name)
	case looksLikeUTF16(head):
		return nil, errors.New("the file looks like UTF-16 without a byte order mark: set ReadOptions.Encoding to utf-16le or utf-16be")
	}
	return nil, nil
}

// looksLikeUTF16 reports whether most pairs of bytes are a character and a zero, in the same order.
func looksLikeUTF16(head []byte) bool {
	if len(head) < 4 || bytes.IndexByte(head, 0) < 0 {
		return false
	}
	var little, big int
	for i := 0; i+1 < len(head); i += 2 {
		if head[i] != 0 && head[i+1] == 0 {
			little++
		} else if head[i] == 0 && head[i+1] != 0 {
			big++
		}
	}
	return max(little, big) > len(head)/4
}

// Check returns an error for options that no file can satisfy.
func Check(o format.Options) error {
	_, err := encodingNamed(o.Encoding)
	switch {
	case o.SkipLines < 0:
		return errors.New("ReadOptions.SkipLines must not be negative")
	case o.Delimiter < 0 || o.Delimiter > 0x7f || strings.ContainsRune("\"\r\n", o.Delimiter):
		return fmt.Errorf("invalid ReadOptions.Delimiter %q: use an ASCII character other than a quote or a line break", o.Delimiter)
	case o.NoQuotes && o.StrictQuotes:
		return errors.New("ReadOptions.NoQuotes and StrictQuotes exclude each other")
	case o.SkipBlankRows && o.KeepBlankRows:
		return errors.New("ReadOptions.SkipBlankRows and KeepBlankRows exclude each other")
	}
	return err
}
