// Package fieldcompat compares values with their records across deploys, which may add and remove
// the fields of structs.
package fieldcompat

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Sum returns a checksum of what JSON keeps of v. Sums are stored, so the algorithm must not
// change.
//
// The order of a struct's fields does not count, nor do those with zero values, so a deploy may add
// a field. Unlike the checksum of a replay, this one follows the Go value, because a document does
// not show whether {"ann":false} is a struct without data or a map with an entry.
func Sum(v any) (string, error) {
	if _, err := jsontype.Encode(v); err != nil { // this also finds cycles, which canonical would follow
		return "", err
	}
	tree, err := canonical(reflect.ValueOf(&v).Elem())
	if err != nil {
		return "", err
	}
	doc, err := jsontype.Encode(tree)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(doc)
	return hex.EncodeToString(sum[:16]), nil
}

// canonical returns v with each struct replaced by a map of its nonzero fields.
func canonical(v reflect.Value) (any, error) {
	t := v.Type()
	switch kind := t.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Interface || kind == reflect.Map) && v.IsNil():
		return nil, nil
	case kind == reflect.Pointer, kind == reflect.Interface:
		return canonical(v.Elem())
	case !v.CanInterface(): // an embedded struct of an unexported type, whose fields are exported
		return canonicalStruct(v)
	case t == reflect.TypeFor[time.Time](): // workers may be in different time zones
		return v.Interface().(time.Time).UTC(), nil
	case jsontype.EncodesItself(t), jsontype.IsBytes(t):
		return encoded(v)
	case kind == reflect.Struct:
		return canonicalStruct(v)
	case kind == reflect.Map:
		return canonicalMap(v)
	case kind == reflect.Slice, kind == reflect.Array:
		return canonicalList(v)
	}
	return v.Interface(), nil
}

// encoded returns the document that v's own methods produce.
func encoded(v reflect.Value) (any, error) {
	pointer := reflect.New(v.Type()) // the methods may have a pointer receiver
	pointer.Elem().Set(v)
	doc, err := jsontype.Encode(pointer.Interface())
	if err != nil {
		return nil, err
	}
	return parse(doc)
}

func canonicalStruct(v reflect.Value) (any, error) {
	object := map[string]any{}
	for _, member := range jsontype.Members(v.Type()) {
		field, err := v.FieldByIndexErr(member.Index)
		if err != nil || field.IsZero() { // the error is for an embedded pointer that is nil
			continue
		}
		if object[member.Name], err = canonical(field); err != nil {
			return nil, err
		}
	}
	return object, nil
}

func canonicalMap(v reflect.Value) (any, error) {
	// The keys keep their type, so that encoding/json spells and sorts them.
	object := reflect.MakeMap(reflect.MapOf(v.Type().Key(), reflect.TypeFor[any]()))
	for key, value := range v.Seq2() {
		item, err := canonical(value)
		if err != nil {
			return nil, err
		}
		object.SetMapIndex(key, reflect.ValueOf(&item).Elem())
	}
	return object.Interface(), nil
}

func canonicalList(v reflect.Value) (any, error) {
	list := make([]any, v.Len())
	for i := range list {
		item, err := canonical(v.Index(i))
		if err != nil {
			return nil, err
		}
		list[i] = item
	}
	return list, nil
}

// parse decodes a document without rounding its numbers.
func parse(doc []byte) (v any, err error) {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	err = d.Decode(&v)
	return v, err
}
