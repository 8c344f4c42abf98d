package format

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"time"
	"unsafe"
)

// Options mirrors data.ReadOptions, which documents the fields. Its type name and fields are part
// of the cache keys of data.Reduction.Reuse.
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
	StrictHeader  bool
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
	// RawStrings makes JSON strings keep bytes that are not UTF-8, which are otherwise an error.
	RawStrings bool
	// SawInvalidUTF8 is set once a cell that is not valid UTF-8 has been stored in a string.
	SawInvalidUTF8 bool
	// HeaderWarning describes duplicate columns. Only the range with a file's first record sets it.
	HeaderWarning string
	// LinesIgnored, CellsReadAsZero and RecordsUnmatched are as in data.Counters.
	LinesIgnored, CellsReadAsZero, RecordsUnmatched int64
	// Unread lists the fields whose CSV columns are not read.
	Unread []Omitted
	// Rounded is set once a JSON number has changed to fit a float. It needs RawStrings, as only
	// stored numbers are exact.
	Rounded bool
	// SawNull is set once a JSON null has been read into something other than a pointer or an any.
	SawNull bool
	// NullCell is set by a null cell that is not for a string, and not among CellsReadAsZero.
	NullCell bool

	arena   []byte // room for the next strings
	scratch []byte
	doc     []byte
	depth   int
	zone    *time.Location // of the last time with an offset
	offset  int

	structs    []*structUse
	lastType   reflect.Type
	lastJSON   jsonFunc
	lastFields []Field // nil unless lastType points to a struct

	newGaps      []gap  // that the current record is the first to have
	wideFilled   []bool // by field, for each open object with more than maskFields
	nullElements int    // of lists and maps, that were read as zero and are not yet a field's gap
	added        additions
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
