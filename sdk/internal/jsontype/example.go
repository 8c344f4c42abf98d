package jsontype

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
)

// maxExampleValues limits an example, which can be exponential in the number of nested types.
const maxExampleValues = 150

// Example returns a JSON document in the form of a type, with zero values and one element in each
// list. It calls no method of the type, so one with its own encoding is null. special, unless nil,
// may return the example of a type.
func Example(t reflect.Type, special func(reflect.Type) string) string {
	return cmp.Or((&exampleWriter{special: special}).of(t, nil), "null")
}

type exampleWriter struct {
	special func(reflect.Type) string
	values  int
}

// of returns "" if it has no example.
func (w *exampleWriter) of(t reflect.Type, within []reflect.Type) string {
	if w.values++; w.values > maxExampleValues || slices.Contains(within, t) {
		return ""
	}
	within = append(within, t)
	switch kind := t.Kind(); {
	case w.special != nil && w.special(t) != "":
		return w.special(t)
	case kind == reflect.Pointer:
		return w.of(t.Elem(), within)
	case t == reflect.TypeFor[time.Time]():
		return `"2006-01-02T15:04:05Z"`
	case DecodesItself(t):
		return ""
	case kind >= reflect.Int && kind <= reflect.Float64, t == reflect.TypeFor[json.Number]():
		return "0"
	case kind == reflect.Bool:
		return "false"
	case kind == reflect.String, IsBytes(t):
		return `""`
	case kind == reflect.Slice, kind == reflect.Array:
		return "[" + w.of(t.Elem(), within) + "]"
	case kind == reflect.Map:
		return "{}"
	case kind == reflect.Struct:
		return w.object(t, within)
	}
	return ""
}

func (w *exampleWriter) object(t reflect.Type, within []reflect.Type) string {
	var members []string
	for _, f := range Members(t) {
		value := w.of(f.Type, within)
		if f.Quoted && value != "" {
			value = quoted(value)
		}
		members = append(members, quoted(f.Name)+":"+cmp.Or(value, "null"))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func quoted(s string) string {
	doc, _ := json.Marshal(s) // a string cannot fail
	return string(doc)
}
