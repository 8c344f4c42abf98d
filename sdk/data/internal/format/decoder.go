package format

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
	"unsafe"
)

// Options mirrors data.ReadOptions, which documents the fields.
type Options struct {
	Encoding      string
	SkipLines     int
	TimeLayouts   []string
	Delimiter     rune
	NoHeader      bool
	Columns       []string
	Null          []string
	DecimalComma  bool
	NoQuotes      bool
	StrictQuotes  bool
	SkipBlankRows bool
	KeepBlankRows bool
}

// Decoder converts CSV cells and JSON documents to Go values. The conversions are compiled once for
// each type, and a Decoder holds their state for one goroutine. The zero value is ready to use.
//
// A Decoder copies what it keeps, so the caller may overwrite its input, except an input of more
// than MaxCopied bytes.
type Decoder struct {
	Options
	// Semicolons is set for a file whose delimiter suggests that a point may group thousands.
	Semicolons bool
	// Converted is set for text from an encoding that has no U+FFFD, so that it marks invalid bytes.
	Converted bool
	// Stored is set for JSON that was made from a stored value. Its strings keep bytes that are not
	// UTF-8, and its numbers are exact, so a float must not round them.
	Stored bool
	// Supplied has the directories that fill the fields of a record that its document lacks.
	Supplied Partition
	// LinesIgnored is as in data.Counters.
	LinesIgnored int64

	arena   []byte // room for the next strings
	scratch []byte
	doc     []byte
	depth   int
	scale   int      // of the decimal tag of the current cell's field
	layouts []string // the default ones that have matched a time

	structs   []*structUse
	lastType  reflect.Type
	lastJSON  jsonFunc
	unmatched bool // the last document has members, but none for a field
}

const (
	// MaxCopied is the size above which a string shares the memory of the input.
	MaxCopied = 256 << 10
	// arenaSize is the size of an allocation that short strings share. A mapper that retains one of
	// the strings keeps the whole allocation alive.
	arenaSize = 1 << 10
)

// Text converts b to a string. Short strings share allocations.
func (d *Decoder) Text(b []byte) string {
	switch {
	case len(b) > MaxCopied:
		return view(b)
	case len(b) <= 1 || len(b) > arenaSize/8: // Go allocates nothing for one byte
		return string(b)
	case len(b) > len(d.arena):
		d.arena = make([]byte, arenaSize)
	}
	n := copy(d.arena, b)
	text := view(d.arena[:n])
	d.arena = d.arena[n:]
	return text
}

// view returns b as a string without copying it.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

var (
	timeType        = reflect.TypeFor[time.Time]()
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// unmarshals reports whether a type decodes itself.
func unmarshals(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(jsonUnmarshaler) || reflect.PointerTo(t).Implements(textUnmarshaler)
}

// clipped quotes user data for an error message, truncating it if it is long.
func clipped(text []byte) string {
	const maxShown = 80
	if len(text) > maxShown {
		return fmt.Sprintf("%q...", text[:maxShown])
	}
	return fmt.Sprintf("%q", text)
}
