package format

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Cell decodes the text of a CSV cell into the zeroed destination. A null cell leaves it unchanged,
// or is an error if the type needs a value. For a string type, a quoted cell is never null.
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

// FieldCell is like CellOf, but honors a field's tags. The result is for one column of one file.
func FieldCell(f Field) Cell {
	cell := CellOf(f.Type)
	if scale := f.Scale(); scale > 0 {
		cell = scaledCell(cell, scale)
	}
	if !f.Optional || !NeedsValue(f.Type) {
		return cell
	}
	return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
		err := cell(d, text, quoted, to)
		if _, isNull := err.(*missingError); isNull {
			return nil
		}
		return err
	}
}

// ErrMixedScale is about a whole column, so no job may skip it.
var ErrMixedScale = errors.New("some numbers have a decimal point and some have none, " +
	"so the field's decimal tag is ambiguous: use a float64 or a json.Number")

// scaledCell reads 12.34 as 1234 cents. As in Parquet, integers are cents already.
func scaledCell(cell Cell, scale int) Cell {
	var sawPoint, sawInteger bool
	return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
		d.scale = scale
		err := cell(d, text, quoted, to)
		d.scale = 0
		point := byte('.')
		if d.DecimalComma {
			point = ','
		}
		if err != nil || !bytes.ContainsAny(text, "123456789") { // null, or zero in any unit
			return err
		}
		hasPoint := bytes.IndexByte(text, point) >= 0
		sawPoint = sawPoint || hasPoint
		sawInteger = sawInteger || !hasPoint
		if sawPoint && sawInteger {
			return ErrMixedScale
		}
		return nil
	}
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

// IsText reports whether a type is a string, or a string that can be null.
func IsText(t reflect.Type) bool {
	if IsSQLNull(t) {
		t = t.Field(0).Type
	} else if t.Kind() == reflect.Pointer && !unmarshals(t.Elem()) {
		t = t.Elem()
	}
	return t.Kind() == reflect.String
}

func compileCell(t reflect.Type) Cell {
	set := setterOf(t)
	if IsText(t) {
		return func(d *Decoder, text []byte, quoted bool, to unsafe.Pointer) error {
			if !quoted && (len(text) == 0 || (d.Null != nil && slices.Contains(d.Null, view(text)))) {
				return nil
			}
			return set(d, text, to)
		}
	}
	missing := Missing(t)
	return func(d *Decoder, text []byte, _ bool, to unsafe.Pointer) error {
		// Most cells begin and end with a digit, and need neither trimming nor a look-up.
		if d.Null != nil || len(text) == 0 || text[0]-'0' > 9 || text[len(text)-1]-'0' > 9 {
			text = bytes.TrimSpace(text)
			if d.isNull(view(text), t) {
				return missing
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
	case IsSQLNull(t):
		return sqlSetter(t)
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

// sqlSetter returns the setter for a type like sql.NullInt64.
func sqlSetter(t reflect.Type) setter {
	set, setWhole := setterOf(t.Field(0).Type), jsonSetter(t)
	whole := []byte(`{"` + t.Field(0).Name + `":`) // as release 0.9 exported it
	valid := t.Field(1).Offset
	return func(d *Decoder, text []byte, to unsafe.Pointer) error {
		if bytes.HasPrefix(text, whole) && bytes.Contains(text, []byte(`,"Valid":`)) {
			return setWhole(d, text, to)
		}
		*(*bool)(unsafe.Add(to, valid)) = true
		return set(d, text, to)
	}
}

// CheckText returns an error for text that is not in the file's encoding.
func (d *Decoder) CheckText(text []byte) error {
	switch {
	case !utf8.Valid(text):
		return misread("%s is not valid UTF-8: set ReadOptions.Encoding, such as to windows-1252; "+
			"it applies to every file of a source, so use one source for each encoding", clipped(text))
	case d.Converted && bytes.ContainsRune(text, utf8.RuneError):
		return misread("%s is not valid %s: correct ReadOptions.Encoding", clipped(text), d.Encoding)
	}
	return nil
}

func (d *Decoder) setString(text []byte, to unsafe.Pointer) error {
	*(*string)(to) = d.Text(text)
	return d.CheckText(text)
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
			return misread("%s has a decimal point, but ReadOptions.DecimalComma is set", clipped(text))
		}
		plain = d.scratch
	} else if d.Semicolons && groupsThousands(text) {
		return misread("%s is ambiguous: set ReadOptions.DecimalComma if the point groups thousands, "+
			"or else ReadOptions.Delimiter", clipped(text))
	}
	if d.scale > 0 && bytes.IndexByte(plain, '.') >= 0 {
		plain = fmt.Appendf(nil, "%se%d", plain, d.scale)
	}
	err := n.set(plain, to)
	if err == nil {
		return nil
	}
	const (
		comma   = "set ReadOptions.DecimalComma if the comma is a decimal separator"
		grouped = "save the file without thousands separators, or read the column as a string"
	)
	mayBeDecimal := !d.DecimalComma && commaDecimal.Match(text)
	switch isGrouped := groupedNumber.Match(text); {
	case isGrouped && mayBeDecimal:
		return misread("%s is ambiguous: %s; otherwise %s", clipped(text), comma, grouped)
	case isGrouped:
		return misread("%s has thousands separators: %s", clipped(text), grouped)
	case mayBeDecimal:
		return misread("%v: %s", n.describe(text, err), comma)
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
		if isMissing(err) {
			return fmt.Errorf("%v", err) // omitempty does not apply within the cell
		}
		if err == nil || d.document(AppendJSONString(nil, text), decode, to) == nil {
			return nil
		}
		return fmt.Errorf("%s is not a %v in JSON: %v", clipped(text), t, err)
	}
}
