package format

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"time"
	"unsafe"
)

// JSON decodes a document into the zeroed value that v points to. It follows encoding/json, and
// differs only where that would change a value silently or reject what common tools write:
//
//   - An integer beyond 2^53 in an interface is a json.Number.
//   - A string that is not UTF-8, an array of another length than its Go array, a missing value and
//     an object that matches no field are errors.
//   - A member with a field's exact name wins over one that differs in case.
//   - Integers accept 5.0, floats accept NaN and Infinity, and times are read as in a cell.
//
// The error is a *BadRecord.
func (d *Decoder) JSON(doc []byte, v any) error {
	to := reflect.ValueOf(v)
	if to.Type() != d.lastType {
		d.lastType, d.lastJSON = to.Type(), jsonOf(to.Type().Elem())
	}
	d.unmatched = false
	if err := d.document(doc, d.lastJSON, to.UnsafePointer()); err != nil {
		return within("", err)
	}
	if d.unmatched && !d.Stored {
		return within("", fmt.Errorf("the document has no field of %v: correct the json tags", to.Type().Elem()))
	}
	if at(doc, skipSpace(doc, 0)) == 'n' && NeedsValue(to.Type().Elem()) {
		return within("", Missing(to.Type().Elem()))
	}
	return nil
}

func (d *Decoder) document(doc []byte, decode jsonFunc, to unsafe.Pointer) error {
	outer, depth := d.doc, d.depth
	d.doc = doc
	end, err := decode(d, skipSpace(doc, 0), to)
	d.doc, d.depth = outer, depth
	end = skipSpace(doc, end)
	if err == nil && end < len(doc) {
		return syntaxError(doc, end)
	}
	return err
}

// within returns err as a *BadRecord, with the member name prepended to its column path.
func within(name string, err error) error {
	const maxPath = 200
	bad, ok := err.(*BadRecord)
	switch {
	case !ok:
		return &BadRecord{Column: name, Err: err}
	case name != "" && len(bad.Column) < maxPath:
		bad.Column = name + "." + bad.Column
	}
	return bad
}

// jsonFunc decodes the value at position i of the document and returns the position after it.
type jsonFunc func(d *Decoder, i int, to unsafe.Pointer) (int, error)

var jsonFuncs sync.Map // reflect.Type to jsonFunc

func jsonOf(t reflect.Type) jsonFunc {
	decode, ok := jsonFuncs.Load(t)
	if !ok {
		decode, _ = jsonFuncs.LoadOrStore(t, jsonCompiler{}.of(t))
	}
	return decode.(jsonFunc)
}

// jsonCompiler maps the types being compiled to their decoders, which allows recursive types.
type jsonCompiler map[reflect.Type]*jsonFunc

func (c jsonCompiler) of(t reflect.Type) jsonFunc {
	if pending := c[t]; pending != nil {
		if *pending != nil {
			return *pending
		}
		return func(d *Decoder, i int, to unsafe.Pointer) (int, error) { return (*pending)(d, i, to) }
	}
	c[t] = new(jsonFunc)
	*c[t] = c.compile(t)
	return *c[t]
}

func (c jsonCompiler) compile(t reflect.Type) jsonFunc {
	switch kind, n := t.Kind(), numberOf(t); {
	case t == timeType:
		return jsonTime
	case unmarshals(t), t == reflect.TypeFor[json.Number]():
	case n != nil:
		return n.decode
	case kind == reflect.String:
		return jsonString
	case kind == reflect.Bool:
		return jsonBool
	case kind == reflect.Struct:
		return c.structOf(t)
	case kind == reflect.Pointer:
		return c.pointerOf(t)
	case kind == reflect.Array, kind == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return c.listOf(t)
	case kind == reflect.Map:
		return c.mapOf(t)
	case kind == reflect.Interface && t.NumMethod() == 0:
		return func(d *Decoder, i int, to unsafe.Pointer) (end int, err error) {
			*(*any)(to), end, err = d.any(i)
			return end, err
		}
	}
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		end, err := d.skip(i)
		if err != nil {
			return 0, err
		}
		// A clone, because an UnmarshalJSON may keep its argument.
		return end, json.Unmarshal(bytes.Clone(d.doc[i:end]), reflect.NewAt(t, to).Interface())
	}
}

// unexpected handles a value of the wrong JSON type. It skips null, and returns an error for
// anything else.
func (d *Decoder) unexpected(i int, want string) (int, error) {
	end, err := d.skip(i)
	if err != nil || d.doc[i] == 'n' {
		return end, err
	}
	return 0, fmt.Errorf("expected %s, found %.80s", want, Printable(d.doc[i:min(end, i+320)]))
}

// Printable replaces unprintable characters, so that JSON can appear in a message without quoting.
func Printable(text []byte) []byte {
	return bytes.Map(func(r rune) rune {
		if strconv.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

func (n *number) decode(d *Decoder, i int, to unsafe.Pointer) (int, error) {
	if c := at(d.doc, i); c-'0' > 9 && c != '-' && c != 'N' && c != 'I' {
		return d.unexpected(i, "a number")
	}
	end, err := scanNumber(d.doc, i)
	if err != nil {
		return 0, err
	}
	if err := n.set(d.doc[i:end], to); err != nil {
		return 0, n.describe(d.doc[i:end], err)
	}
	if d.Stored && n.float && n.rounded(d.doc[i:end], to) {
		return 0, fmt.Errorf("%s would be rounded in a %v: read it with the stored type", clipped(d.doc[i:end]), n.typ)
	}
	return end, nil
}

func jsonString(d *Decoder, i int, to unsafe.Pointer) (int, error) {
	if at(d.doc, i) != '"' {
		return d.unexpected(i, "a string")
	}
	text, end, err := d.str(i)
	*(*string)(to) = d.Text(text)
	return end, err
}

func jsonBool(d *Decoder, i int, to unsafe.Pointer) (int, error) {
	if c := at(d.doc, i); c == 't' || c == 'f' {
		*(*bool)(to) = c == 't'
		return d.skip(i)
	}
	return d.unexpected(i, "true or false")
}

func jsonTime(d *Decoder, i int, to unsafe.Pointer) (int, error) {
	if at(d.doc, i) != '"' {
		return d.unexpected(i, "a date or time in a string")
	}
	text, end, err := d.str(i)
	if err == nil {
		*(*time.Time)(to), err = d.Time(text)
	}
	return end, err
}

// any decodes a value into the Go type that corresponds to its JSON type.
func (d *Decoder) any(i int) (v any, end int, err error) {
	switch c := at(d.doc, i); c {
	case '"':
		text, end, err := d.str(i)
		return d.Text(text), end, err
	case 't', 'f':
		end, err = d.skip(i)
		return c == 't', end, err
	case 'n':
		end, err = d.skip(i)
		return nil, end, err
	case '[':
		list := []any{}
		end, err = d.elements(i, func(i int) (int, error) {
			element, end, err := d.any(i)
			list = append(list, element)
			return end, err
		})
		return list, end, err
	case '{':
		object := map[string]any{}
		end, err = d.members(i, func(from, to int, plain bool, i int) (end int, err error) {
			name, err := d.name(from, to, plain)
			if err != nil {
				return 0, err
			}
			if object[name], end, err = d.any(i); err != nil {
				return 0, within(displayName(name), err)
			}
			return end, nil
		})
		return object, end, err
	}
	if end, err = scanNumber(d.doc, i); err != nil {
		return nil, 0, err
	}
	v, err = d.anyNumber(d.doc[i:end])
	return v, end, err
}

func (d *Decoder) anyNumber(text []byte) (any, error) {
	unsigned := bytes.TrimPrefix(text, []byte{'-'})
	if len(unsigned) > 15 && skipDigits(unsigned, 0) == len(unsigned) {
		if u, ok := digits(unsigned); !ok || u > 1<<53 {
			return json.Number(d.Text(text)), nil
		}
	}
	f, err := strconv.ParseFloat(view(text), 64)
	if errors.Is(err, strconv.ErrRange) {
		return nil, fmt.Errorf("%s %w for float64", clipped(text), errRange)
	}
	return f, err
}

// name returns the name of a member.
func (d *Decoder) name(from, to int, plain bool) (_ string, err error) {
	text := d.doc[from:to]
	if !plain {
		text, err = d.unescape(text)
	}
	return d.Text(text), err
}

// displayName truncates and sanitizes a name from a file for use in a message.
func displayName(name string) string { return string(Printable([]byte(name[:min(len(name), 80)]))) }
