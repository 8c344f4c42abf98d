package jsontype

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// rewrittenJSON reports whether encoding/json is the implementation of Go 1.27 and later, which
// honors more methods and tags. Fanfold must see a type as the program's own encoder does.
var rewrittenJSON = reflect.TypeFor[json.RawMessage]().Name() != "RawMessage"

// hasNewerMethod reports whether t or *t has an encoding method that Go 1.26 would ignore. The
// interfaces cannot be named in a module for Go 1.26. json.Number has gained such methods, but is
// encoded as before.
func hasNewerMethod(t reflect.Type, decoding bool) bool {
	if !rewrittenJSON || t.Kind() == reflect.Interface || t == jsonNumberType || t == reflect.PointerTo(jsonNumberType) {
		return false
	}
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	// The names are constants, or the linker would keep every method of the program.
	if decoding {
		_, ok := t.MethodByName("UnmarshalJSONFrom")
		return ok
	}
	_, marshals := t.MethodByName("MarshalJSONTo")
	_, appends := t.MethodByName("AppendText")
	return marshals || appends
}

// flattens reports whether the options of a struct field's tag make it count as embedded.
func flattens(options []string) bool { return rewrittenJSON && slices.Contains(options, "embed") }

// effectiveName returns the name that encoding/json takes from the name in a tag, or "" if it ignores
// that. Go releases differ in the characters that they accept, so it asks the encoder.
func effectiveName(name string) string {
	if !strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r >= unicode.MaxASCII || strings.ContainsRune("\\'\"`", r) }) {
		return name
	}
	field := reflect.StructField{Name: "Untagged", Type: reflect.TypeFor[int](), Tag: reflect.StructTag("json:" + strconv.Quote(name))}
	doc, _ := json.Marshal(reflect.Zero(reflect.StructOf([]reflect.StructField{field})).Interface())
	var object map[string]int
	_ = json.Unmarshal(doc, &object) // an int always encodes and decodes
	delete(object, field.Name)
	for name := range object {
		return name
	}
	return ""
}
