package jsontype

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Marshal encodes v, whose static type is t. A nil slice becomes [] instead of null, so that a task
// that found nothing still returns a list. A value that the encoding would damage is an error.
func Marshal(t reflect.Type, v any) ([]byte, error) {
	if t != nil && t.Kind() == reflect.Slice && reflect.ValueOf(v).IsNil() && !IsBytes(t) && !EncodesItself(t) {
		return []byte("[]"), nil
	}
	if text, ok := v.(string); ok {
		if doc := quotePlain(text); doc != nil {
			return doc, nil
		}
	}
	doc, err := Encode(v)
	if err != nil {
		return nil, err
	}
	return doc, lossy.Value(v)
}

// quotePlain encodes a string in which encoding/json would escape nothing, and returns nil for some
// of those and for all others.
func quotePlain(text string) []byte {
	for _, c := range []byte("\n\"<>&\xe2") { // the last begins U+2028 and U+2029
		if strings.IndexByte(text, c) >= 0 {
			return nil
		}
	}
	doc := append(append(make([]byte, 0, len(text)+2), '"'), text...)
	if !isPlain(doc[1:]) {
		return nil
	}
	return append(doc, '"')
}

// Unmarshal is json.Unmarshal without loss of precision in interfaces, as in map[string]any. A
// number that a float64 would change, such as the ID 9007199254740993, becomes a json.Number. All
// others are float64, as usual.
func Unmarshal(data []byte, into any) error {
	if decodePlain(data, into) {
		return nil
	}
	if !holdsAny(reflect.TypeOf(into)) || !hasLongNumber(data) || !json.Valid(data) {
		return json.Unmarshal(data, into)
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	err := d.Decode(into)
	floatRestorer{}.restore(reflect.ValueOf(into))
	return err
}

// hasLongNumber reports whether a document has a number that a float64 changes.
func hasLongNumber(doc []byte) bool {
	for i := 0; i < len(doc); i++ {
		switch c := doc[i]; {
		case c == '"':
			for i++; i < len(doc) && doc[i] != '"'; i++ {
				if doc[i] == '\\' {
					i++
				}
			}
		case c == '-' || (c >= '0' && c <= '9'):
			end := i + 1
			for end < len(doc) && ((doc[end] >= '0' && doc[end] <= '9') || strings.IndexByte("+-.eE", doc[end]) >= 0) {
				end++
			}
			if _, ok := floatOf(doc[i:end]); !ok {
				return true
			}
			i = end - 1
		}
	}
	return false
}

// floatOf reports whether a number survives a round trip through float64. f is set only if the
// number had to be parsed to find out.
func floatOf[T string | []byte](number T) (f float64, ok bool) {
	const always = 15 // digits that always survive
	if len(number) <= always && strings.IndexByte(string(number), 'e') < 0 && strings.IndexByte(string(number), 'E') < 0 {
		return 0, true
	}
	f, err := strconv.ParseFloat(string(number), 64)
	if err != nil {
		return 0, false
	}
	var buf [32]byte
	digits, exponent := decimal(string(number))
	same, power := decimal(string(strconv.AppendFloat(buf[:0], f, 'e', -1, 64)))
	return f, digits == same && exponent == power
}

// decimal normalizes a number to 0.DIGITS * 10^exponent, ignoring its sign.
func decimal(number string) (digits string, exponent int) {
	mantissa := strings.TrimPrefix(number, "-")
	if i := strings.IndexAny(mantissa, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(mantissa[i+1:])
		mantissa = mantissa[:i]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits = whole + fraction
	exponent += len(whole)
	trimmed := strings.TrimLeft(digits, "0")
	exponent -= len(digits) - len(trimmed)
	trimmed = strings.TrimRight(trimmed, "0")
	if trimmed == "" {
		return "", 0
	}
	return trimmed, exponent
}

// floatRestorer converts the json.Numbers in interfaces back to float64 where that is lossless. It
// is the set of visited pointers, because the caller's value may contain cycles.
type floatRestorer map[any]bool

func (fs floatRestorer) restore(v reflect.Value) {
	t := v.Type()
	if !holdsAny(t) {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if v.IsNil() {
			return
		}
		if v.Elem().Kind() == reflect.Pointer {
			fs.restore(v.Elem())
		} else if v.CanSet() {
			v.Set(reflect.ValueOf(withFloats(v.Interface())))
		}
	case reflect.Pointer:
		if !v.IsNil() && !fs[v.Interface()] {
			fs[v.Interface()] = true
			fs.restore(v.Elem())
		}
	case reflect.Struct:
		for i := range t.NumField() {
			f := t.Field(i)
			embedded := f.Anonymous && f.Type.Kind() == reflect.Struct
			if (f.IsExported() || embedded) && !structfield.IsSkipped(f) {
				fs.restore(v.Field(i))
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			fs.restore(v.Index(i))
		}
	case reflect.Map:
		for _, key := range v.MapKeys() {
			item := reflect.New(t.Elem()).Elem()
			item.Set(v.MapIndex(key))
			fs.restore(item)
			v.SetMapIndex(key, item)
		}
	}
}

// withFloats does the same for the values that encoding/json stores in an interface.
func withFloats(v any) any {
	switch v := v.(type) {
	case json.Number:
		if _, ok := floatOf(string(v)); ok {
			f, _ := v.Float64()
			return f
		}
	case map[string]any:
		for name, member := range v {
			v[name] = withFloats(member)
		}
	case []any:
		for i, item := range v {
			v[i] = withFloats(item)
		}
	}
	return v
}

var (
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	anyTypes        sync.Map // caches holdsAny: reflect.Type to bool
)

// holdsAny reports whether decoding into t may store a value in an interface. Types with their own
// UnmarshalJSON do not count.
func holdsAny(t reflect.Type) bool {
	if t == nil {
		return false
	}
	if known, ok := anyTypes.Load(t); ok {
		return known.(bool)
	}
	found := findAny(t, map[reflect.Type]bool{})
	anyTypes.Store(t, found)
	return found
}

func findAny(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	if t.Kind() != reflect.Pointer && t.Kind() != reflect.Interface && reflect.PointerTo(t).Implements(jsonUnmarshaler) {
		return false
	}
	switch t.Kind() {
	case reflect.Interface:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return findAny(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			if findAny(field.Type, seen) {
				return true
			}
		}
	}
	return false
}
