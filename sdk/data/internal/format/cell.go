package format

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Cell decodes the text of a CSV cell into the zeroed destination. A null cell leaves it unchanged.
// For a string type, a quoted cell is never null.
type Cell func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error

// setter decodes text that is known not to be null.
type setter func(d *Decoder, text []byte, to unsafe.Pointer) error

var cells sync.Map // reflect.Type to Cell

// CellOf returns the conversion of cells to type t.
func CellOf(t reflect.Type) Cell {
	cell, ok := cells.Load(t)
	if !ok {
		cell, _ = cells.LoadOrStore(t, withShortcut(t, compileCell(t)))
	}
	return cell.(Cell)
}

// withShortcut returns a Cell like general, which needs one call instead of four for the commonest
// cells: plain digits, and short ASCII text.
func withShortcut(t reflect.Type, general Cell) Cell {
	switch n := numberOf(t); {
	case t.Kind() == reflect.String:
		return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
			// Copying a whole array is faster than copying its used part.
			const short = 16
			if len(text) == 0 || len(text) > short || cap(text) < short || len(d.arena) < short || d.Null != nil {
				return general(d, text, quoted, to)
			}
			window := (*[short]byte)(text[:short])
			if (binary.NativeEndian.Uint64(window[:])|binary.NativeEndian.Uint64(window[8:]))&0x8080808080808080 != 0 {
				return general(d, text, quoted, to)
			}
			*(*[short]byte)(d.arena) = *window
			*(*string)(to) = view(d.arena[:len(text)])
			d.arena = d.arena[len(text):]
			return nil
		}
	case n != nil && !n.float && !unmarshals(t):
		return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
			u, ok := digits(text)
			if !ok || u > n.largest || d.Null != nil {
				return general(d, text, quoted, to)
			}
			StoreInteger(to, n.size, u)
			return nil
		}
	}
	return general
}

func compileCell(t reflect.Type) Cell {
	set := setterOf(t)
	if t.Kind() == reflect.String || (t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.String && !unmarshals(t.Elem())) {
		return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
			if !quoted && (len(text) == 0 || (d.Null != nil && slices.Contains(d.Null, view(text)))) {
				return nil
			}
			return set(d, text, to)
		}
	}
	hasNoNull := t == timeType || t.Kind() == reflect.Bool || numberOf(t) != nil
	return func(d *Decoder, text []byte, _ bool, to unsafe.Pointer) error {
		// Most cells begin and end with a digit, and need neither trimming nor a look-up.
		if d.Null != nil || len(text) == 0 || text[0]-'0' > 9 || text[len(text)-1]-'0' > 9 {
			text = bytes.TrimSpace(text)
			if d.isNull(view(text), t) {
				if hasNoNull && len(text) > 0 && d.Null == nil {
					d.CellsReadAsZero++
					d.added.zeros++
				} else {
					d.NullCell = true
				}
				return nil
			}
		}
		return set(d, text, to)
	}
}

// isNull reports whether text means null for t, which is not a string type.
func (d *Decoder) isNull(text string, t reflect.Type) bool {
	if text == "" || d.Null != nil {
		return text == "" || slices.Contains(d.Null, text)
	}
	switch text {
	case "NULL", "null", "Null", `\N`:
		return true
	case "NA", "N/A", "n/a", "#N/A", "<NA>", "None", "NaT":
		// These can be values of a custom type: NA is also Namibia.
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		return t == timeType || (t.Kind() != reflect.Interface && !unmarshals(t))
	}
	return false
}

func setterOf(t reflect.Type) setter {
	switch n := numberOf(t); {
	case t.Kind() == reflect.String:
		return (*Decoder).setString
	case t == timeType:
		return func(d *Decoder, text []byte, to unsafe.Pointer) (err error) {
			*(*time.Time)(to), err = d.Time(text)
			return err
		}
	case unmarshals(t):
		return customSetter(t)
	case t.Kind() == reflect.Pointer && t.Elem().Kind() != reflect.Pointer:
		set := setterOf(t.Elem())
		if unmarshals(t.Elem()) && t.Elem() != timeType {
			set = customSetter(t.Elem())
		}
		return func(d *Decoder, text []byte, to unsafe.Pointer) error {
			value := reflect.New(t.Elem()).UnsafePointer()
			*(*unsafe.Pointer)(to) = value
			return set(d, text, value)
		}
	case t.Kind() == reflect.Bool:
		return setBool
	case t == reflect.TypeFor[time.Duration]():
		return func(d *Decoder, text []byte, to unsafe.Pointer) error {
			if duration, err := time.ParseDuration(view(text)); err == nil {
				*(*time.Duration)(to) = duration
				return nil
			}
			return n.setCell(d, text, to)
		}
	case n != nil:
		return n.setCell
	}
	return jsonSetter(t)
}

func (d *Decoder) setString(text []byte, to unsafe.Pointer) error {
	if !utf8.Valid(text) {
		if d.Encoding != "" {
			return fmt.Errorf("%s is not valid UTF-8: check ReadOptions.Encoding", clipped(text))
		}
		d.SawInvalidUTF8 = true
	}
	*(*string)(to) = d.Text(text)
	return nil
}

func setBool(_ *Decoder, text []byte, to unsafe.Pointer) error {
	switch strings.ToLower(view(text)) {
	case "true", "t", "1", "yes", "y":
		*(*bool)(to) = true
	case "false", "f", "0", "no", "n":
	default:
		return fmt.Errorf("%s is not a boolean such as true, false, 1 or 0", clipped(text))
	}
	return nil
}

func (n *number) setCell(d *Decoder, text []byte, to unsafe.Pointer) error {
	plain := text
	if d.DecimalComma {
		var ok bool
		if d.scratch, ok = withPoint(d.scratch[:0], text); !ok {
			return fmt.Errorf("%s has a decimal point, but ReadOptions.DecimalComma is set", clipped(text))
		}
		plain = d.scratch
	} else if d.Semicolons && !n.float && bytes.IndexByte(text, '.') >= 0 && groupsThousands(text) {
		return fmt.Errorf("%s is ambiguous: set ReadOptions.DecimalComma if the point groups thousands, or else ReadOptions.Delimiter", clipped(text))
	}
	err := n.set(plain, to)
	switch {
	case err == nil:
		return nil
	case err == errSyntax && !d.DecimalComma && bytes.IndexByte(text, ',') >= 0:
		return fmt.Errorf("%w: set ReadOptions.DecimalComma if the comma is a decimal separator", n.describe(text, err))
	}
	return n.describe(text, err)
}

// customSetter returns the setter for a type with its own unmarshaler. It tries UnmarshalJSON
// first, because a type that defines it may also inherit UnmarshalText from an embedded field.
func customSetter(t reflect.Type) setter {
	return func(_ *Decoder, text []byte, to unsafe.Pointer) (err error) {
		value := reflect.NewAt(t, to).Interface()
		if custom, ok := value.(json.Unmarshaler); ok {
			if json.Valid(text) && custom.UnmarshalJSON(bytes.Clone(text)) == nil {
				return nil
			}
			err = custom.UnmarshalJSON(AppendJSONString(nil, text))
			if err == nil {
				return nil
			}
		}
		if custom, ok := value.(encoding.TextUnmarshaler); ok {
			if err = custom.UnmarshalText(bytes.Clone(text)); err == nil {
				return nil
			}
		}
		return fmt.Errorf("%s is not a valid %v: %w", clipped(text), t, err)
	}
}

// jsonSetter returns the setter for lists, maps and structs, which a cell holds as JSON. Text that
// is not valid JSON is decoded as a JSON string, which any and []byte accept.
func jsonSetter(t reflect.Type) setter {
	decode := jsonOf(t)
	return func(d *Decoder, text []byte, to unsafe.Pointer) error {
		err := d.document(text, decode, to)
		if err == nil || d.document(AppendJSONString(nil, text), decode, to) == nil {
			return nil
		}
		return fmt.Errorf("%s is not a %v in JSON: %v", clipped(text), t, err)
	}
}
