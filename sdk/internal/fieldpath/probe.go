package fieldpath

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// A struct with JSON methods can keep a field anywhere. Most keep it where its tag says, so they
// cannot simply be rejected. A probe finds out by experiment: it encodes the struct with only that
// field set, looks for the field's value in the result, and decodes the result again.

func hasMethods(t reflect.Type) bool { return jsontype.EncodesItself(t) || jsontype.DecodesItself(t) }

type probe struct {
	hop
	addressable bool

	value reflect.Value // a pointer to the struct with the field set
	want  []byte        // the JSON of that field
}

// place returns where the struct keeps the field, given where it would be without the methods.
func (p probe) place(standard Field, encoded bool) (Field, error) {
	doubt := fmt.Errorf("the JSON methods of %v may not keep its field %s as the member %q", p.owner, p.field.GoName, p.field.Name)
	standard.Doubt = doubt
	quoted := standard.Path[0].Quoted
	if !p.setField(ordinarySample) {
		// Without an encoder, the usual name is right if the decoder reads it.
		if !jsontype.EncodesItself(p.owner) && p.setField(opaqueSample) && p.restores(p.document(standard.Names, quoted)) {
			return p.withDecoder(standard), nil
		}
		return standard, nil
	}
	reads := !jsontype.DecodesItself(p.owner) || p.restores(p.document(standard.Names, quoted))
	if reads && !encoded {
		return p.withDecoder(standard), nil
	}
	doc, unset := p.encode(p.value), p.encode(reflect.New(p.owner))
	if doc == nil { // the encoder rejects the sample, which shows nothing
		if reads {
			return p.withDecoder(standard), nil
		}
		return standard, nil
	}
	places := p.search(doc, unset, Field{})
	at := slices.IndexFunc(places, func(f Field) bool { return slices.Equal(f.Names, standard.Names) })
	switch {
	case at >= 0:
		m := &standard.Path[0]
		m.Quoted, m.Required = places[at].Path[0].Quoted, places[at].Path[0].Required
		return p.withDecoder(standard), nil
	case len(places) == 1 && jsontype.DecodesItself(p.owner) && (!reads || p.restores(doc)):
		return p.withDecoder(places[0]), nil
	case len(places) > 0 && reads && !p.restores(doc):
		return Field{}, fmt.Errorf("%v encodes its field %s as %q but decodes it from %q, so tasks never see it: "+
			"give the field a json tag with that name, or add an UnmarshalJSON method",
			p.owner, p.field.GoName, strings.Join(places[0].Names, "."), p.field.Name)
	case !reads && encoded && p.restores(doc) && p.spellsTime(children(doc)[p.field.Name]):
		standard.Doubt, standard.Respelled, standard.Path[0].Required = nil, true, false
		return standard, nil
	case !reads && (doc[0] != '{' || p.restores(doc)):
		return Field{}, fmt.Errorf("%v encodes itself, and the cluster cannot find its field %s in that JSON: return the field from a task",
			p.owner, p.field.GoName)
	}
	standard.Path[0].Required = false
	return standard, nil
}

// spellsTime reports whether the field is a time and doc is its sample, in any RFC 3339 layout.
func (p *probe) spellsTime(doc []byte) bool {
	var t time.Time
	isTime := p.field.Type == timeType || p.field.Type == reflect.PointerTo(timeType)
	return isTime && json.Unmarshal(doc, &t) == nil && bytes.Equal(marshal(t), p.want)
}

func ordinarySample(field reflect.Value) {
	field.Set(sample{filled: true, flag: true, first: 1, step: 1}.new(field.Type(), 1).Elem())
}

// opaqueSample fills what ordinarySample leaves zero: an array such as a UUID, an interface, or a
// type that only its own decoder can fill, such as a big.Int.
func opaqueSample(field reflect.Value) {
	defer func() { _ = recover() }()
	if field.Kind() == reflect.Array && field.Len() > 0 {
		ordinarySample(field.Index(0))
		return
	}
	_ = json.Unmarshal([]byte("1"), field.Addr().Interface())
}

// setField fills value and want. It reports false if the sample does not differ from zero.
func (p *probe) setField(fill func(field reflect.Value)) bool {
	p.value = reflect.New(p.owner)
	field := p.value.Elem()
	for _, i := range p.field.Index {
		if field.Kind() == reflect.Pointer {
			if !field.CanSet() {
				return false
			}
			field.Set(reflect.New(field.Type().Elem()))
			field = field.Elem()
		}
		field = field.Field(i)
	}
	if !field.CanSet() {
		return false
	}
	zero := marshal(field.Interface())
	fill(field)
	p.want = marshal(field.Interface())
	return p.want != nil && !bytes.Equal(p.want, zero)
}

// marshal returns the JSON of v, or nil if the user's methods fail or panic.
func marshal(v any) (doc []byte) {
	defer func() { _ = recover() }()
	doc, _ = jsontype.Encode(v)
	return doc
}

func (p *probe) encode(pointer reflect.Value) []byte {
	if !p.addressable {
		pointer = pointer.Elem()
	}
	return marshal(pointer.Interface())
}

// decode returns the JSON of the field after decoding doc into the struct, or nil. It ignores the
// decoder's error, which may be about the other fields.
func (p *probe) decode(doc []byte) (field []byte) {
	defer func() { _ = recover() }()
	into := reflect.New(p.owner)
	_ = json.Unmarshal(doc, into.Interface())
	return marshal(into.Elem().FieldByIndex(p.field.Index).Interface())
}

func (p *probe) restores(doc []byte) bool { return bytes.Equal(p.decode(doc), p.want) }

// document returns an object that has only the sample, under the given names.
func (p *probe) document(names []string, quoted bool) []byte {
	doc := p.want
	if quoted {
		doc = marshal(string(doc))
	}
	for _, name := range slices.Backward(names) {
		doc = marshal(map[string]json.RawMessage{name: doc})
	}
	return doc
}

// search lists the places below at where doc has the sample and unset, the JSON of the struct's
// zero value, does not.
func (p *probe) search(doc, unset []byte, at Field) (places []Field) {
	if last := len(at.Path) - 1; last >= 0 && !bytes.Equal(doc, unset) {
		at.Path[last].Quoted = bytes.Equal(doc, marshal(string(p.want)))
		if at.Path[last].Quoted || bytes.Equal(doc, p.want) {
			return []Field{at}
		}
	}
	members, others := children(doc), children(unset)
	for _, name := range slices.Sorted(maps.Keys(members)) {
		m := dag.Member{Exact: doc[0] == '[', Required: others[name] != nil}
		next := Field{Names: append(slices.Clip(at.Names), name), Path: append(slices.Clip(at.Path), m)}
		places = append(places, p.search(members[name], others[name], next)...)
	}
	return places
}

// children returns the members of an object, or the items of a list by their index.
func children(doc []byte) map[string]json.RawMessage {
	members := make(map[string]json.RawMessage)
	var items []json.RawMessage
	if json.Unmarshal(doc, &items) != nil {
		_ = json.Unmarshal(doc, &members) // a scalar has none
	}
	for i, item := range items {
		members[strconv.Itoa(i)] = item
	}
	return members
}

// withDecoder confirms a place, and adds how the struct's own decoder treats a member that is
// missing or in another case.
func (p *probe) withDecoder(at Field) Field {
	at.Doubt = nil
	if !jsontype.DecodesItself(p.owner) || len(at.Names) > 1 {
		return at
	}
	m, name := &at.Path[0], at.Names[0]
	other := strings.ToUpper(name)
	if other == name {
		other = strings.ToLower(name)
	}
	if p.restores(p.document(at.Names, m.Quoted)) && !p.restores(p.document([]string{other}, m.Quoted)) && m.Except == nil {
		m.Exact = true
	}
	assumed := p.decode([]byte("{}"))
	if isScalar(assumed) && !bytes.Equal(assumed, marshal(reflect.Zero(p.field.Type).Interface())) {
		m.Default, m.Required = assumed, false
	}
	return at
}

func isScalar(doc []byte) bool { return len(doc) > 0 && doc[0] != '{' && doc[0] != '[' }
