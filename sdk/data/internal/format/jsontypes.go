package format

import (
	"bytes"
	"encoding"
	"fmt"
	"reflect"
	"strings"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/internal/lossy"
)

// jsonField is a field with its decoder.
type jsonField struct {
	Field
	decode jsonFunc
	// bit marks the field in the set of those whose exact name was seen. It is 0 after the 64th
	// field.
	bit    uint64
	number int // its index in jsonStruct.all
	// unreadable is the error for a member of a field that cannot be read.
	unreadable error
	holdsNull  bool
	needsValue bool
	// expected is set for a string that some object must have.
	expected bool
}

// maskFields is how many fields of a struct have a jsonField.bit.
const maskFields = 64

// jsonStruct finds fields by the length of their names, which is faster than hashing each name of
// a document and rules out most members that are not read.
type jsonStruct struct {
	typ      reflect.Type
	all      []*jsonField
	byLength [32][]*jsonField
	required uint64 // the bits of the fields that need a value
}

func (c jsonCompiler) structOf(t reflect.Type) jsonFunc {
	s := &jsonStruct{typ: t}
	for i, f := range Fields(t) {
		field := &jsonField{Field: f, decode: c.of(f.Type), bit: 1 << i, holdsNull: HoldsNull(f.Type)}
		if !f.Optional && lossy.HoldsData(t, t.FieldByIndex(f.Index)) {
			field.needsValue = NeedsValue(f.Type)
			field.expected = f.Type.Kind() == reflect.String && f.record == nil
		}
		if field.needsValue {
			s.required |= field.bit
		}
		if f.Scale() > 0 {
			field.decode = withoutPoint(field.decode)
		}
		if f.Quoted {
			field.decode = quoted(f.Type, field.decode)
		}
		s.add(field)
	}
	for _, f := range Unreadable(t) {
		s.add(&jsonField{Name: f.Name, unreadable: f.NotRead()})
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
	var wide []bool // replaces filled for the fields without a bit
	if len(s.all) > maskFields {
		wide = make([]bool, len(s.all))
	}
	var matched, skipped bool
	use := d.useOf(s)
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
			skipped = true
			return d.skip(i)
		}
		if exact {
			seen |= f.bit
		}
		matched = true
		use.met[f.number] = true
		if at(d.doc, i) == 'n' && !f.holdsNull { // like an absent member
			return d.skip(i)
		}
		if f.unreadable != nil {
			return 0, f.unreadable
		}
		filled |= f.bit
		if wide != nil {
			wide[f.number] = true
		}
		if end, err = f.decode(d, i, f.In(record)); err != nil {
			return 0, within(f.Name, err)
		}
		return end, nil
	})
	if d.depth == 0 {
		filled |= use.supplied
		d.unmatched = skipped && !matched && use.supplied == 0 && len(s.all) > 0
	}
	if err == nil && (s.required&^filled != 0 || wide != nil) {
		err = s.findMissing(d, record, filled, wide)
	}
	if err == nil {
		use.objects++
	}
	return end, err
}

// findMissing returns the error of the first field that needs a value and has got none.
func (s *jsonStruct) findMissing(d *Decoder, record unsafe.Pointer, filled uint64, wide []bool) error {
	for _, f := range s.all {
		isFilled := filled&f.bit != 0 || (wide != nil && wide[f.number])
		if !f.needsValue || isFilled || d.isSupplied(f) {
			continue
		}
		// An embedded pointer stays nil if the object has none of its fields.
		if _, err := reflect.NewAt(s.typ, record).Elem().FieldByIndexErr(f.Index); err == nil {
			return within(f.Name, &missingError{typ: f.Type, isUnknown: !d.Stored && !d.useOf(s).met[f.number]})
		}
	}
	return nil
}

// withoutPoint guards an integer with a decimal tag, which would take 12.0 for 12 cents.
func withoutPoint(decode jsonFunc) jsonFunc {
	return func(d *Decoder, i int, to unsafe.Pointer) (int, error) {
		if end, err := d.skip(i); err == nil && !d.Stored && bytes.IndexByte(d.doc[i:end], '.') >= 0 {
			return 0, fmt.Errorf("%s has a point, but a decimal tag does not scale JSON: use a json.Number",
				clipped(d.doc[i:end]))
		}
		return decode(d, i, to)
	}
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
		if at(d.doc, i) != '"' || d.Stored {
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
	missing := Missing(t.Elem())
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
			if missing != nil && at(d.doc, i) == 'n' {
				return 0, missing
			}
			return decode(d, i, list.Index(n-1).Addr().UnsafePointer())
		})
		if slice && n == 0 {
			list.Set(reflect.MakeSlice(t, 0, 0))
		}
		if err == nil && !slice && n < t.Len() {
			return 0, fmt.Errorf("the array has fewer elements than %v: use a slice", t)
		}
		return end, err
	}
}

func (c jsonCompiler) mapOf(t reflect.Type) jsonFunc {
	decode, setKey := c.of(t.Elem()), mapKeyOf(t.Key())
	missing := Missing(t.Elem())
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
			if err == nil && at(d.doc, i) == 'n' {
				err = missing
			}
			if err == nil {
				end, err = decode(d, i, value.UnsafePointer())
			}
			if err != nil {
				return 0, within(displayName(name), err)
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
