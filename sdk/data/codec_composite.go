package data

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
	"github.com/fanfold/fanfold/sdk/data/internal/wire"
)

// compositeKeys returns the codec of a key type that is not a string or a number.
func compositeKeys(t reflect.Type) *untypedCodec {
	w, err := wire.CompileKey(t)
	if err != nil {
		return failing(t, fmt.Errorf("invalid key type: %w", err))
	}
	return &untypedCodec{typ: t, append: w.AppendKey, composite: w, schema: w.String()}
}

// compositeValues returns the codec of a value type that has no short form.
func compositeValues(t reflect.Type) *untypedCodec {
	w, err := wire.Compile(t)
	if err != nil {
		return failing(t, fmt.Errorf("invalid value type: %w", err))
	}
	return &untypedCodec{typ: t, append: w.Append, composite: w, schema: w.String()}
}

// failing returns the codec of a type that cannot be stored. The error fails the job, because a
// panic in the declaration would stop the worker's other workflows too.
func failing(t reflect.Type, err error) *untypedCodec {
	err = sdk.Permanent(err)
	return &untypedCodec{
		typ:    t,
		err:    err,
		append: func(to []byte, _ unsafe.Pointer) ([]byte, error) { return to, err },
		read:   func([]byte, unsafe.Pointer) error { return err },
	}
}

// converter returns a function that rewrites values of another schema for this codec, or nil if
// none is needed. Files of format 1 have no schema, and hold composite values as JSON.
func (c *untypedCodec) converter(schema string) (func(to, value []byte) ([]byte, error), error) {
	if schema == c.schema || c.err != nil {
		return nil, c.err
	}
	v := reflect.New(c.typ)
	if schema == "" {
		return func(to, value []byte) ([]byte, error) {
			v.Elem().SetZero()
			if err := json.Unmarshal(value, v.Interface()); err != nil {
				return to, err
			}
			return c.append(to, v.UnsafePointer())
		}, nil
	}
	stored, err := wire.Parse(schema)
	d := format.Decoder{RawStrings: true}
	return func(to, value []byte) ([]byte, error) {
		v.Elem().SetZero()
		doc, err := stored.AppendJSON(nil, value)
		if err = cmp.Or(err, d.JSON(doc, v.Interface())); err != nil {
			return to, err
		}
		return c.append(to, v.UnsafePointer())
	}, err
}

// adapter prepares a cursor to yield records in the encoding of its reader.
type adapter = func(*spill.Cursor)

// adapterOf returns the adapter for a reader with the given codecs. It converts values of another
// schema, and marks the cursor invalid if the keys have another type.
//
//go:noinline
func adapterOf(keys, values *untypedCodec) adapter {
	return func(c *spill.Cursor) {
		switch f := &c.Part; {
		case f.Format == spill.NewestFormat && f.Keys == "" && f.Values == "":
			c.Invalid = c.Damaged("lost its schema in an application built with release 0.2")
		case f.Keys != keys.schema:
			c.Invalid = cmp.Or(keys.err, sdk.Permanent(fmt.Errorf("%s has keys of another type than %v", f.Name, keys.typ)))
		default:
			convert, err := values.converter(f.Values)
			c.Invalid = err
			if convert == nil {
				return
			}
			c.Convert = func(to, value []byte) ([]byte, error) {
				to, err := convert(to, value)
				if err != nil {
					return to, sdk.Permanent(fmt.Errorf("%s has values of another type: %w", f.Name, err))
				}
				return to, nil
			}
		}
	}
}
