package textformat

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

const utf8BOM = "\ufeff"

var aliases = strings.NewReplacer("-", "", "_", "", " ", "", "latin1", "iso88591", "latin-1", "iso88591", "cp125", "windows125", "ibm code page ", "cp")

// encodingNamed returns the encoding with the given name, or nil for UTF-8.
func encodingNamed(name string) (encoding.Encoding, error) {
	key := aliases.Replace(strings.ToLower(name))
	switch key {
	case "", "utf8":
		return nil, nil
	case "utf16", "utf16le":
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), nil
	case "utf16be":
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM), nil
	}
	for _, e := range charmap.All {
		if aliases.Replace(strings.ToLower(fmt.Sprint(e))) == key {
			return e, nil
		}
	}
	return nil, fmt.Errorf("unknown ReadOptions.Encoding %q: "+
		"use utf-8, utf-16le, utf-16be, or a single-byte encoding such as windows-1252 or iso-8859-1", name)
}

// encodingOf returns the encoding of a file that begins with head, or nil for UTF-8. A byte order
// mark takes precedence over the name.
func encodingOf(head []byte, name string) (encoding.Encoding, error) {
	switch {
	case bytes.HasPrefix(head, []byte(utf8BOM)):
		return nil, nil
	case bytes.HasPrefix(head, []byte("\xff\xfe")), bytes.HasPrefix(head, []byte("\xfe\xff")):
		return encodingNamed("utf-16")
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
