package jsontype

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// Encode is json.Marshal with the same bytes under every Go release. Checksums of inputs, the hashes
// of graphs and the partitions of keys depend on them.
//
// Go 1.26 writes an invalid byte of a string as the escape \ufffd, and Go 1.27 as that character.
// Such bytes are common, because s[:n] can cut a character in two.
func Encode(v any) ([]byte, error) {
	doc, err := json.Marshal(v)
	if err != nil || !bytes.Contains(doc, []byte("\ufffd")) {
		return doc, err
	}
	r := respeller{spellings: map[string][][]byte{}}
	r.collect(reflect.ValueOf(v))
	return r.apply(doc), nil
}

// respeller restores the escapes in a document. The document does not tell an invalid byte from a
// real U+FFFD, so it looks at the value.
type respeller struct {
	// spellings maps a JSON string with U+FFFD to Go 1.26's form of each of its occurrences.
	spellings map[string][][]byte
}

// collect visits the strings that the encoder has written, in its order. It reads nothing else,
// because a type with methods of its own may hold locks or cycles.
func (r respeller) collect(v reflect.Value) {
	if !v.IsValid() || EncodesItself(v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.String:
		if s := v.String(); strings.ContainsRune(s, utf8.RuneError) { // also true for invalid UTF-8
			written := string(portable.AppendString(nil, string([]rune(s))))
			r.spellings[written] = append(r.spellings[written], portable.AppendString(nil, s))
		}
	case reflect.Pointer, reflect.Interface:
		r.collect(v.Elem())
	case reflect.Struct:
		for _, f := range Members(v.Type()) {
			if field, err := v.FieldByIndexErr(f.Index); err == nil && !(f.Optional && implements(f.Type, zeroer)) {
				r.collect(field)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && v.Type().Elem().Kind() != reflect.Uint8; i++ {
			r.collect(v.Index(i))
		}
	case reflect.Map:
		keys := v.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		for _, key := range keys {
			r.collect(key)
			r.collect(v.MapIndex(key))
		}
	}
}

var zeroer = reflect.TypeFor[interface{ IsZero() bool }]()

// apply replaces strings of a valid document by other spellings of the same text.
func (r respeller) apply(doc []byte) (out []byte) {
	for {
		start := bytes.IndexByte(doc, '"')
		if start < 0 {
			return append(out, doc...)
		}
		end := start + 1
		for ; doc[end] != '"'; end++ {
			if doc[end] == '\\' {
				end++
			}
		}
		text := doc[start : end+1]
		if next := r.spellings[string(text)]; len(next) > 0 {
			r.spellings[string(text)], text = next[1:], next[0]
		}
		out, doc = append(append(out, doc[:start]...), text...), doc[end+1:]
	}
}
