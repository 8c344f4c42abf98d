package structfield

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Tag is a field's json tag, as it is written.
type Tag struct {
	Name    string // may be empty
	Options string // separated by commas
	Skipped bool   // the tag is "-"; the tag "-," is a name
}

// ParseTag returns the json tag among the tags of a field.
func ParseTag(tags reflect.StructTag) Tag {
	text := tags.Get("json")
	name, options, _ := strings.Cut(text, ",")
	return Tag{Name: name, Options: options, Skipped: text == "-"}
}

// Has reports whether the tag has an option, such as omitempty.
func (t Tag) Has(option string) bool { return slices.Contains(strings.Split(t.Options, ","), option) }

// Embeds reports whether an option makes encoding/json treat the field as embedded.
func (t Tag) Embeds() bool { return t.Has("embed") }

// IsSkipped reports whether a field has the tag json:"-".
func IsSkipped(f reflect.StructField) bool { return ParseTag(f.Tag).Skipped }

// effectiveName returns the name that encoding/json takes from the name in a tag, or "" if it
// ignores that. Go releases differ in the characters that they accept, so it asks the encoder.
func effectiveName(name string) string {
	isUnusual := func(r rune) bool { return r < ' ' || r >= unicode.MaxASCII || strings.ContainsRune("\\'\"`", r) }
	if !strings.ContainsFunc(name, isUnusual) {
		return name
	}
	tag := reflect.StructTag("json:" + strconv.Quote(name))
	field := reflect.StructField{Name: "Untagged", Type: reflect.TypeFor[int](), Tag: tag}
	doc, _ := json.Marshal(reflect.Zero(reflect.StructOf([]reflect.StructField{field})).Interface())
	var object map[string]int
	_ = json.Unmarshal(doc, &object) // an int always encodes and decodes
	delete(object, field.Name)
	for name := range object {
		return name
	}
	return ""
}
