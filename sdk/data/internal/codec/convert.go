package codec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Adapter prepares a cursor to yield records in the encoding of its reader.
type Adapter = func(*spill.Cursor)

// AdapterOf returns the adapter for a reader with the given codecs. It converts values of another
// type, and keys from one kind of number to another, which keeps their order.
//
//go:noinline
func AdapterOf(keys, values *Codec, stored RowTypes) Adapter {
	return func(c *spill.Cursor) {
		f := &c.Part
		if f.Format == spill.NewestFormat && f.Keys == "" && f.Values == "" {
			c.Invalid = c.Damaged("lost its schema in an application built with release 0.2")
			return
		}
		k := conversion{file: f.Name, what: "key", schema: f.Keys, form: stored.KeyType, to: keys}
		v := conversion{file: f.Name, what: "value", schema: f.Values, form: stored.ValueType, to: values}
		var keyErr, valueErr error
		c.ConvertKey, keyErr = k.ofKeys()
		c.Convert, valueErr = v.ofValues()
		c.Invalid = cmp.Or(keys.Err, values.Err, keyErr, valueErr)
	}
}

// conversion re-encodes the keys or the values of a file for a reader with another type.
type conversion struct {
	file, what string
	schema     string // of the stored type, if that is composite
	form       string // otherwise its name, if that is known
	to         *Codec
}

// rewrite appends another encoding of a stored key or value. It is nil if none is needed.
type rewrite = func(to, stored []byte) ([]byte, error)

// mismatch returns the error for a stored type that the reader's cannot hold.
func (c conversion) mismatch(cause error) error {
	return sdk.Permanent(fmt.Errorf("%s has %ss of another type: %s cannot be read as %v: %w",
		c.file, c.what, ShownType(cmp.Or(c.schema, c.form)), c.to.Type, cause))
}

// unchanged reports whether the reader's codec decodes the stored bytes as they are.
func (c conversion) unchanged() bool {
	return c.schema == c.to.Schema && (c.schema != "" || shortTypes[c.form] == nil || ReadsAs(c.form, c.to.TypeName()))
}

func (c conversion) ofKeys() (rewrite, error) {
	switch {
	case c.unchanged():
		return nil, nil
	case c.schema != c.to.Schema, isTextForm(c.form), isTextForm(c.to.TypeName()):
		return nil, c.mismatch(fmt.Errorf("they would have another order as %s", ShownType(c.to.TypeName())))
	}
	return c.fromShortForm(newKeyCodec(shortTypes[c.form]))
}

func (c conversion) ofValues() (rewrite, error) {
	switch {
	case c.unchanged(), c.to.TypeName() == "none": // that reader asks for no value
		return nil, nil
	case c.schema != "":
		return c.fromSchema(c.schema)
	case shortTypes[c.form] == nil, isTextForm(c.form) && c.to.Schema != "" && c.to.Schema != "*string":
		return c.fromDocuments(), nil
	}
	return c.fromShortForm(newValueCodec(shortTypes[c.form]))
}

// fromDocuments converts JSON: the composite values of format 1, or strings that hold documents.
func (c conversion) fromDocuments() rewrite {
	v := reflect.New(c.to.Type)
	return func(to, stored []byte) ([]byte, error) {
		v.Elem().SetZero()
		if err := json.Unmarshal(stored, v.Interface()); err != nil {
			return to, c.mismatch(err)
		}
		return c.to.Append(to, v.UnsafePointer())
	}
}

// fromShortForm first gives a value the encoding of package rowcodec, so that a number converts by
// the same rules on its own and in a struct.
func (c conversion) fromShortForm(from *Codec) (rewrite, error) {
	composite := compositeValues(from.Type)
	convert, err := c.fromSchema(composite.Schema)
	v := reflect.New(from.Type).UnsafePointer()
	var encoded []byte
	return func(to, stored []byte) (_ []byte, err error) {
		if err = from.Read(stored, v); err != nil {
			return to, err
		}
		if encoded, err = composite.Append(encoded[:0], v); err != nil {
			return to, err
		}
		return convert(to, encoded)
	}, err
}

// fromSchema converts through JSON, which matches fields by name.
func (c conversion) fromSchema(schema string) (rewrite, error) {
	from, err := rowcodec.Parse(schema)
	if err != nil {
		return nil, err
	}
	changes := from.ChangesTo(c.to.Type, "the "+c.what)
	if len(changes.Always) > 0 {
		return nil, c.mismatch(changes.Always[0])
	}
	v := reflect.New(c.to.Type)
	d := format.Decoder{Stored: true}
	return func(to, stored []byte) ([]byte, error) {
		v.Elem().SetZero()
		doc, retyped, err := from.Convert(nil, stored)
		if err = cmp.Or(err, d.JSON(doc, v.Interface())); err != nil {
			// Not %w: this is no bad record, which a job could skip.
			return to, c.mismatch(fmt.Errorf("%v", err))
		}
		if retyped && len(changes.IfRetyped) > 0 {
			return to, c.mismatch(changes.IfRetyped[0])
		}
		return c.to.Append(to, v.UnsafePointer())
	}, nil
}
