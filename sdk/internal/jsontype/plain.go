package jsontype

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// encoding/json takes 1.4 to 2.7 times as long as the decoders here, which matters to a worker with
// short tasks. They handle only the types and documents whose meaning is beyond doubt, and give up
// on everything else, including every error. The caller then uses encoding/json, so the outcome is
// always that of encoding/json.
//
// The fast libraries are not exact enough: they differ on integer overflow, float32 and the case of
// names.

// decodePlain decodes a document into the zero value that into points to. If it returns false, the
// value is unchanged.
func decodePlain(doc []byte, into any) bool {
	p := reflect.ValueOf(into)
	if p.Kind() != reflect.Pointer || p.IsNil() {
		return false
	}
	v := p.Elem()
	decode := plainDecoderOf(v.Type())
	if decode == nil || !v.IsZero() {
		return false
	}
	if s := (scanner{doc: doc}); decode(&s, v) && s.atEnd() {
		return true
	}
	v.SetZero()
	return false
}

// plainDecoder decodes the next value into v, which is zero, and reports whether it could.
type plainDecoder func(s *scanner, v reflect.Value) bool

var plainDecoders sync.Map // reflect.Type to plainDecoder

// plainDecoderOf returns the decoder of a type, or nil if it has none.
func plainDecoderOf(t reflect.Type) plainDecoder {
	decode, ok := plainDecoders.Load(t)
	if !ok {
		decode, _ = plainDecoders.LoadOrStore(t, compilePlain(t, nil))
	}
	return decode.(plainDecoder)
}

// compilePlain builds the decoder of a type that is part of the types in above.
func compilePlain(t reflect.Type, above []reflect.Type) plainDecoder {
	if slices.Contains(above, t) { // a recursive type would need a limit on the depth
		return nil
	}
	decode := compileKind(t, append(above, t))
	if decode == nil {
		return nil
	}
	return func(s *scanner, v reflect.Value) bool { return s.literal("null") || decode(s, v) }
}

func compileKind(t reflect.Type, above []reflect.Type) plainDecoder {
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return decodeTime
	case t != reflect.TypeFor[*time.Time]() && DecodesItself(t), t == reflect.TypeFor[json.Number]():
	case k == reflect.Bool:
		return decodeBool
	case k >= reflect.Int && k <= reflect.Int64:
		return decodeInt
	case k >= reflect.Uint && k <= reflect.Uint64:
		return decodeUint
	case k == reflect.Float32, k == reflect.Float64:
		return decodeFloat
	case k == reflect.String:
		return decodeString
	case k == reflect.Struct:
		return compileStruct(t, above)
	case k == reflect.Pointer && t.Name() == "":
		return withElem(t, above, decodePointer)
	case k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return withElem(t, above, decodeSlice)
	case k == reflect.Map && t.Key().Kind() == reflect.String && !DecodesItself(t.Key()) && t.Key() != reflect.TypeFor[json.Number]():
		return withElem(t, above, decodeMap)
	}
	return nil
}

// withElem returns the decoder of a type with elements, if they have one.
func withElem(t reflect.Type, above []reflect.Type, decode func(*scanner, reflect.Value, plainDecoder) bool) plainDecoder {
	elem := compilePlain(t.Elem(), above)
	if elem == nil {
		return nil
	}
	return func(s *scanner, v reflect.Value) bool { return decode(s, v, elem) }
}

func decodeBool(s *scanner, v reflect.Value) bool {
	v.SetBool(s.literal("true"))
	return v.Bool() || s.literal("false")
}

func decodeInt(s *scanner, v reflect.Value) bool {
	n, err := strconv.ParseInt(string(s.number()), 10, 64)
	v.SetInt(n)
	return err == nil && v.Int() == n
}

func decodeUint(s *scanner, v reflect.Value) bool {
	n, err := strconv.ParseUint(string(s.number()), 10, 64)
	v.SetUint(n)
	return err == nil && v.Uint() == n
}

func decodeFloat(s *scanner, v reflect.Value) bool {
	f, err := strconv.ParseFloat(string(s.number()), v.Type().Bits())
	v.SetFloat(f)
	return err == nil
}

func decodeString(s *scanner, v reflect.Value) bool {
	text, ok := s.text()
	v.SetString(string(text))
	return ok
}

func decodeTime(s *scanner, v reflect.Value) bool {
	quoted, plain := s.quoted()
	return plain && v.Addr().Interface().(*time.Time).UnmarshalJSON(quoted) == nil
}

func decodePointer(s *scanner, v reflect.Value, elem plainDecoder) bool {
	v.Set(reflect.New(v.Type().Elem()))
	return elem(s, v.Elem())
}

func decodeSlice(s *scanner, v reflect.Value, elem plainDecoder) bool {
	n := 0
	ok := s.list('[', ']', func() bool {
		v.Grow(1)
		n++
		v.SetLen(n)
		return elem(s, v.Index(n-1))
	})
	if n == 0 {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	}
	return ok
}

func decodeMap(s *scanner, v reflect.Value, elem plainDecoder) bool {
	v.Set(reflect.MakeMap(v.Type()))
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	return s.list('{', '}', func() bool {
		value.SetZero()
		ok := decodeString(s, key) && s.take(':') && elem(s, value)
		v.SetMapIndex(key, value)
		return ok
	})
}

// embedsDeeply reports whether a struct has more than two levels of embedded structs, or an embedded
// pointer, or embeds by a tag. Members and encoding/json can then disagree about some names.
func embedsDeeply(t reflect.Type, level int) bool {
	for f := range t.Fields() {
		if structfield.ParseTag(f.Tag).Embeds() {
			return true
		}
		if k := f.Type.Kind(); f.Anonymous && (k == reflect.Pointer || (k == reflect.Struct && (level == 2 || embedsDeeply(f.Type, level+1)))) {
			return true
		}
	}
	return false
}

// maxPlainFields is the number of bits with which a struct's decoder notices a repeated member.
const maxPlainFields = 64

func compileStruct(t reflect.Type, above []reflect.Type) plainDecoder {
	if embedsDeeply(t, 0) {
		return nil
	}
	fields := Members(t)
	decoders := make([]plainDecoder, len(fields))
	for i, f := range fields {
		if i == maxPlainFields || f.Quoted || !t.FieldByIndex(f.Index).IsExported() {
			return nil
		}
		if decoders[i] = compilePlain(f.Type, above); decoders[i] == nil {
			return nil
		}
	}
	return func(s *scanner, v reflect.Value) bool {
		var seen uint64
		next := 0 // members usually come in the order of the fields
		return s.list('{', '}', func() bool {
			name, ok := s.text()
			if !ok || !s.take(':') {
				return false
			}
			i := next
			if i == len(fields) || fields[i].Name != string(name) {
				i = slices.IndexFunc(fields, func(f Field) bool { return f.Name == string(name) })
			}
			if i < 0 {
				return !slices.ContainsFunc(fields, func(f Field) bool { return f.Matches(string(name)) }) && s.skip(maxSkippedDepth)
			}
			repeated := seen&(1<<i) != 0
			seen, next = seen|1<<i, i+1
			return !repeated && decoders[i](s, v.FieldByIndex(fields[i].Index))
		})
	}
}
