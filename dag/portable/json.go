package portable

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// Marshal is json.Marshal of Go 1.26. Go 1.27 writes invalid UTF-8 differently, escapes more in an
// embedded document, and rejects such a document if it is nested deeply.
//
// It supports only what Fanfold's own records need: booleans, integers, strings, slices, pointers,
// structs with the options omitempty and omitzero, and byte slices with a MarshalJSON method.
func Marshal(v any) ([]byte, error) { return marshal(v, true) }

// MarshalVerbatim is Marshal without the escapes for HTML, so that embedded documents lose only
// their white space.
func MarshalVerbatim(v any) ([]byte, error) { return marshal(v, false) }

func marshal(v any, escapeHTML bool) ([]byte, error) {
	e := encoder{out: make([]byte, 0, 128), escapeHTML: escapeHTML}
	if e.value(reflect.ValueOf(v)); e.err != nil {
		return nil, e.err
	}
	return e.out, nil
}

// AppendString appends s as Marshal writes it.
func AppendString(b []byte, s string) []byte {
	e := encoder{out: b, escapeHTML: true}
	e.text(s)
	return e.out
}

type encoder struct {
	out        []byte
	err        error
	escapeHTML bool
}

func (e *encoder) value(v reflect.Value) {
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		e.out = strconv.AppendBool(e.out, v.Bool())
	case v.CanInt():
		e.out = strconv.AppendInt(e.out, v.Int(), 10)
	case v.CanUint():
		e.out = strconv.AppendUint(e.out, v.Uint(), 10)
	case kind == reflect.String:
		e.text(v.String())
	case kind == reflect.Struct:
		e.object(v)
	case kind != reflect.Slice && kind != reflect.Pointer:
		e.err = fmt.Errorf("portable: cannot encode a value of kind %s", kind)
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		e.document(v.Interface().(json.Marshaler))
	case v.IsNil():
		e.out = append(e.out, "null"...)
	case kind == reflect.Pointer:
		e.value(v.Elem())
	default:
		e.out = append(e.out, '[')
		for i := range v.Len() {
			if i > 0 {
				e.out = append(e.out, ',')
			}
			e.value(v.Index(i))
		}
		e.out = append(e.out, ']')
	}
}

func (e *encoder) object(v reflect.Value) {
	e.out = append(e.out, '{')
	start := len(e.out)
	for _, f := range fieldsOf(v.Type()) {
		member, err := v.FieldByIndexErr(f.index)
		if err != nil || f.omit(member) { // err: the field is in an embedded pointer that is nil
			continue
		}
		if len(e.out) > start {
			e.out = append(e.out, ',')
		}
		e.out = append(e.out, f.prefix...)
		e.value(member)
	}
	e.out = append(e.out, '}')
}

type field struct {
	prefix string // the quoted name and the colon
	index  []int
	omit   func(reflect.Value) bool
}

var fieldCache sync.Map // reflect.Type to []field

func fieldsOf(t reflect.Type) (fields []field) {
	if cached, ok := fieldCache.Load(t); ok {
		return cached.([]field)
	}
	for _, f := range reflect.VisibleFields(t) {
		if f.IsExported() && !f.Anonymous {
			name, option, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name == "" {
				name = f.Name
			}
			fields = append(fields, field{`"` + name + `":`, f.Index, omitter(f.Type, option)})
		}
	}
	fieldCache.Store(t, fields)
	return fields
}

// omitter returns the test of whether a field with the given option in its tag is left out.
func omitter(t reflect.Type, option string) func(reflect.Value) bool {
	type zeroer interface{ IsZero() bool }
	switch {
	case option == "omitzero" && t.Implements(reflect.TypeFor[zeroer]()):
		return func(v reflect.Value) bool { return v.IsZero() || v.Interface().(zeroer).IsZero() }
	case option == "omitempty" && t.Kind() == reflect.Slice:
		return func(v reflect.Value) bool { return v.Len() == 0 }
	case option == "omitzero", option == "omitempty" && t.Kind() != reflect.Struct:
		return reflect.Value.IsZero
	}
	return func(reflect.Value) bool { return false }
}

func (e *encoder) text(s string) {
	const short, letters = "\"\\\b\f\n\r\t", `"\bfnrt`
	e.out = append(e.out, '"')
	for i, r := range s {
		invalid := r == utf8.RuneError && !strings.HasPrefix(s[i:], string(utf8.RuneError))
		if r >= ' ' && r != '"' && r != '\\' && !invalid && !endsLine(r) && !(e.escapeHTML && isMarkup(r)) {
			e.out = utf8.AppendRune(e.out, r)
		} else if at := strings.IndexRune(short, r); at >= 0 {
			e.out = append(e.out, '\\', letters[at])
		} else {
			e.escape(r)
		}
	}
	e.out = append(e.out, '"')
}

// document appends JSON without its insignificant white space.
func (e *encoder) document(m json.Marshaler) {
	doc, err := m.MarshalJSON()
	if err == nil && !json.Valid(doc) {
		err = errors.New("an embedded document is not valid JSON")
	}
	if err != nil {
		e.err = err
		return
	}
	copied, inString := 0, false
	for i := 0; i < len(doc); i++ {
		r, size := rune(doc[i]), 1
		if r == 0xe2 { // the first byte of U+2028 and U+2029
			r, size = utf8.DecodeRune(doc[i:])
		}
		switch {
		case r == '\\':
			i++
		case r == '"':
			inString = !inString
		case r <= ' ' && !inString:
			e.out, copied = append(e.out, doc[copied:i]...), i+1
		case e.escapeHTML && (isMarkup(r) || endsLine(r)):
			e.out, copied = append(e.out, doc[copied:i]...), i+size
			e.escape(r)
		}
	}
	e.out = append(e.out, doc[copied:]...)
}

func (e *encoder) escape(r rune) {
	const digits = "0123456789abcdef"
	e.out = append(e.out, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
}

func isMarkup(r rune) bool { return r == '<' || r == '>' || r == '&' }

// endsLine reports whether r ends a line in JavaScript, although it is no control character.
func endsLine(r rune) bool { return r == '\u2028' || r == '\u2029' }
