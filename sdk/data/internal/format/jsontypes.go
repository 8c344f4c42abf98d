package format

import (
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"unsafe"
)

// jsonField is a field with its decoder.
type jsonField struct {
	Field
	decode jsonFunc
	// bit marks the field in the set of those whose exact name was seen. It is 0 after the 64th
	// field.
	bit    uint64
	number int // its index in jsonStruct.all
	// omitted is set for a field that cannot be read. Its member is noted and skipped.
	omitted *Omitted
	// holdsNull and needsValue are the results of the functions with those names.
	holdsNull, needsValue bool
	// required is set if an object without the field has a gap.
	required bool
}

// jsonStruct finds fields by the length of their names, which is faster than hashing each name of
// a document and rules out most members that are not read.
type jsonStruct struct {
	typ      reflect.Type
	all      []*jsonField
	byLength [32][]*jsonField
	required uint64 // the bits of the required fields
}

func (c jsonCompiler) structOf(t reflect.Type) jsonFunc {
	s := &jsonStruct{typ: t}
	for i, f := range Fields(t) {
		field := &jsonField{Field: f, decode: c.of(f.Type), bit: 1 << i}
		field.holdsNull = HoldsNull(f.Type)
		field.needsValue = NeedsValue(f.Type)
		field.required = !f.Optional && !showsAbsence(f.Type)
		if field.required {
			s.required |= field.bit
		}
		if f.Quoted {
			field.decode = quoted(f.Type, field.decode)
		}
		s.add(field)
	}
	skip := func(d *Decoder, i int, _ unsafe.Pointer) (int, error) { return d.skip(i) }
	for _, f := range Unreadable(t) {
		s.add(&jsonField{Name: f.Name, decode: skip, omitted: &f})
	}
	return s.decode
}

func (s *jsonStruct) add(f *jsonField) {
	f.number = len(s.all)
	s.all = append(s.all, f)
	slot := &s.byLength[len(f.Name)%len(s.byLength)]
	*slot = append(*slot, f)
}

func (s *jsonStruct) decode(d *Decoder, i int, record unsafe.Pointer) (int, error) {
	if at(d.doc, i) != '{' {
		return d.unexpected(i, "an object")
	}
	var seen, filled uint64
	use := d.useOf(s)
	met := use.met
	isWide := len(s.all) > maskFields
	var base int
	if isWide {
		base = d.beginWide(s)
	}
	nullElements := d.nullElements
	end, err := d.members(i, func(from, to int, plain bool, i int) (end int, err error) {
		name := d.doc[from:to]
		candidates := s.byLength[uint(len(name))%uint(len(s.byLength))]
		if !plain { // folding can change the length of such a name
			if name, err = d.unescape(name); err != nil {
				return 0, err
			}
			candidates = s.all
		}
		f, exact := match(candidates, view(name))
		if f == nil || (!exact && seen&f.bit != 0) {
			return d.skip(i)
		}
		if exact {
			seen |= f.bit
		}
		hasValue := at(d.doc, i) != 'n' || f.holdsNull
		if hasValue {
			met[f.number] = metValue
		} else {
			met[f.number] = max(met[f.number], metNull)
		}
		if hasValue || !f.needsValue {
			filled |= f.bit
			if isWide {
				d.wideFilled[base+f.number] = true
			}
		}
		if end, err = f.decode(d, i, f.In(record)); err != nil {
			return 0, within(f.Name, err)
		}
		if d.nullElements != nullElements {
			d.nullElements = nullElements
			if !f.Optional {
				d.addGap(use, f)
			}
		}
		return end, nil
	})
	if missing := use.watched &^ filled; missing != 0 {
		d.addGaps(use, missing)
	}
	if isWide {
		d.endWide(use, base)
	}
	return end, err
}

func match(candidates []*jsonField, name string) (f *jsonField, exact bool) {
	for _, f := range candidates {
		if f.Name == name {
			return f, true
		}
	}
	for _, f := range candidates {
		if strings.EqualFold(f.Name, name) {
			return f, false
		}
	}
	return nil, false
}

// quoted implements the field option "string": the value is JSON inside a string.
func quoted(t reflect.Type, decode jsonFunc) jsonFunc {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if numberOf(t) == nil && t.Kind() != reflect.Bool && t.Kind() != reflect.String {
		return decode
	}
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		if at(d.doc, i) != '"' || d.RawStrings {
			return decode(d, i, to)
		}
		text, end, err := d.str(i)
		for len(text) > 1 && text[0] == '0' && text[1]-'0' <= 9 { // encoding/json accepts "007"
			text = text[1:]
		}
		if err == nil {
			err = d.document([]byte(d.Text(text)), decode, to)
		}
		return end, err
	}
}

func (c jsonCompiler) pointerOf(t reflect.Type) jsonFunc {
	elem := t.Elem()
	decode := c.of(elem)
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		pointer := (*unsafe.Pointer)(to)
		if at(d.doc, i) == 'n' {
			*pointer = nil
			return d.skip(i)
		}
		if *pointer == nil {
			*pointer = reflect.New(elem).UnsafePointer()
		}
		return decode(d, i, *pointer)
	}
}

// listOf returns the decoder for a slice or array type.
func (c jsonCompiler) listOf(t reflect.Type) jsonFunc {
	decode, slice := c.of(t.Elem()), t.Kind() == reflect.Slice
	needsValue := NeedsValue(t.Elem())
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		list := reflect.NewAt(t, to).Elem()
		if slice || at(d.doc, i) == '[' {
			list.SetZero()
		}
		if at(d.doc, i) != '[' {
			return d.unexpected(i, "an array")
		}
		n := 0
		end, err := d.elements(i, func(i int) (int, error) {
			if slice {
				list.Grow(1)
				list.SetLen(n + 1)
			} else if n == t.Len() {
				return 0, fmt.Errorf("the array has more elements than %v", t)
			}
			n++
			if needsValue && at(d.doc, i) == 'n' {
				d.nullElements++
			}
			return decode(d, i, list.Index(n-1).Addr().UnsafePointer())
		})
		if slice && n == 0 {
			list.Set(reflect.MakeSlice(t, 0, 0))
		}
		return end, err
	}
}

func (c jsonCompiler) mapOf(t reflect.Type) jsonFunc {
	decode, setKey := c.of(t.Elem()), mapKeyOf(t.Key())
	needsValue := NeedsValue(t.Elem())
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		m := reflect.NewAt(t, to).Elem()
		if at(d.doc, i) != '{' {
			m.SetZero()
			return d.unexpected(i, "an object")
		}
		if m.IsNil() {
			m.Set(reflect.MakeMap(t))
		}
		key, value := reflect.New(t.Key()), reflect.New(t.Elem())
		return d.members(i, func(from, to int, plain bool, i int) (end int, err error) {
			key.Elem().SetZero()
			value.Elem().SetZero()
			name, err := d.name(from, to, plain)
			if err == nil {
				err = setKey(name, key)
			}
			if err == nil {
				end, err = decode(d, i, value.UnsafePointer())
			}
			if err != nil {
				return 0, within(displayName(name), err)
			}
			if needsValue && at(d.doc, i) == 'n' {
				d.nullElements++
			}
			m.SetMapIndex(key.Elem(), value.Elem())
			return end, nil
		})
	}
}

// mapKeyOf returns a function that stores the name of a member through a pointer to a key.
func mapKeyOf(t reflect.Type) func(name string, key reflect.Value) error {
	switch n := numberOf(t); {
	case reflect.PointerTo(t).Implements(textUnmarshaler):
		return func(name string, key reflect.Value) error {
			return key.Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(name))
		}
	case t.Kind() == reflect.String:
		return func(name string, key reflect.Value) error { key.Elem().SetString(name); return nil }
	case n != nil:
		return func(name string, key reflect.Value) error {
			if err := n.set([]byte(name), key.UnsafePointer()); err != nil {
				return n.describe([]byte(name), err)
			}
			return nil
		}
	}
	return func(string, reflect.Value) error { return fmt.Errorf("JSON has no map keys of type %v", t) }
}
