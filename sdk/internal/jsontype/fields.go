package jsontype

import (
	"reflect"
	"slices"
	"strings"
	"sync"
)

// Field is a struct field that encoding/json encodes.
type Field struct {
	Name     string // in JSON
	GoName   string
	Type     reflect.Type
	Index    []int // as for reflect.Value.FieldByIndex
	Direct   bool  // not reached through an embedded pointer
	Quoted   bool  // has the option string
	Optional bool  // has the option omitempty or omitzero, where that has an effect

	tagged bool
	// shapeless is set by the tag fanfold:"shapeless", for a field that a type of the SDK has
	// gained since fingerprints of that type were stored.
	shapeless bool
}

// Matches reports whether encoding/json would decode a member into the field, if no other field has
// exactly that name.
func (f Field) Matches(name string) bool { return strings.EqualFold(f.Name, name) }

// Members lists the fields of a struct in their order, by encoding/json's rules: embedded structs
// are flattened, the shallowest name wins, at the same depth a tagged one, and otherwise none. The
// caller must not change the result.
func Members(t reflect.Type) []Field {
	if fields, ok := members.Load(t); ok {
		return fields.([]Field)
	}
	fields := fieldsOf(t, true)
	members.Store(t, fields)
	return fields
}

var members sync.Map

// fieldsOf implements Members. Shapes are stored, so without exact it keeps their departures from
// encoding/json: they accept any name in a tag, and lack some unexported embedded structs.
func fieldsOf(t reflect.Type, exact bool) []Field {
	c := collector{exact: exact}
	c.collect(t, nil, true, nil)
	best := map[string][]Field{}
	for _, f := range c.all {
		have := best[f.Name]
		switch {
		case have == nil, len(f.Index) < len(have[0].Index), len(f.Index) == len(have[0].Index) && f.tagged && !have[0].tagged:
			best[f.Name] = []Field{f}
		case len(f.Index) == len(have[0].Index) && f.tagged == have[0].tagged:
			best[f.Name] = append(have, f)
		}
	}
	return slices.DeleteFunc(c.all, func(f Field) bool {
		return len(best[f.Name]) > 1 || !slices.Equal(best[f.Name][0].Index, f.Index)
	})
}

type collector struct {
	exact bool
	all   []Field
}

func (c *collector) collect(t reflect.Type, index []int, direct bool, above []reflect.Type) {
	if slices.Contains(above, t) {
		return
	}
	above = append(above, t)
	for i := range t.NumField() {
		f := t.Field(i)
		tag := f.Tag.Get("json")
		if tag == "-" {
			continue
		}
		name, rest, _ := strings.Cut(tag, ",")
		options := strings.Split(rest, ",")
		if c.exact {
			name = effectiveName(name)
		}
		inner, pointed := f.Type, false
		if inner.Kind() == reflect.Pointer {
			inner, pointed = inner.Elem(), true
		}
		at := append(slices.Clip(index), i)
		embedded := (f.Anonymous || c.exact && f.IsExported() && flattens(options)) && inner.Kind() == reflect.Struct
		if embedded && name == "" && (f.IsExported() || !pointed || c.exact) {
			c.collect(inner, at, direct && !pointed, above)
			continue
		}
		if !f.IsExported() && !(embedded && c.exact) {
			continue
		}
		field := Field{
			Name: name, GoName: f.Name, Type: f.Type, Index: at, Direct: direct,
			Quoted:   slices.Contains(options, "string") && quotable(f.Type),
			Optional: slices.Contains(options, "omitzero") || slices.Contains(options, "omitempty") && f.Type.Kind() != reflect.Struct,
			tagged:   name != "", shapeless: f.Tag.Get("fanfold") == "shapeless",
		}
		if name == "" {
			field.Name = f.Name
		}
		c.all = append(c.all, field)
	}
}

// quotable reports whether encoding/json honors the string option for a field of type t.
func quotable(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch k := t.Kind(); {
	case k == reflect.Bool, k == reflect.String, k >= reflect.Int && k <= reflect.Float64:
		return true
	}
	return false
}
