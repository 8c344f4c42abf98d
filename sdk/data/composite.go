package data

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/wire"
)

// compositeKeys is the codec of keys that are not a string or a number.
func compositeKeys[K any]() codec[K] {
	t, err := wire.CompileKey(reflect.TypeFor[K]())
	if err != nil {
		return failing[K](fmt.Errorf("invalid key type: %w", err))
	}
	return codec[K]{
		schema: t.String(),
		append: func(to []byte, k *K) ([]byte, error) { return t.AppendKey(to, unsafe.Pointer(k)) },
		read: func(from []byte, k *K) error {
			*k = *new(K)
			return t.ReadKey(from, unsafe.Pointer(k))
		},
	}
}

// compositeValues is the codec of values that have no short form.
func compositeValues[V any]() codec[V] {
	t, err := wire.Compile(reflect.TypeFor[V]())
	if err != nil {
		return failing[V](fmt.Errorf("invalid value type: %w", err))
	}
	return codec[V]{
		schema: t.String(),
		append: func(to []byte, v *V) ([]byte, error) { return t.Append(to, unsafe.Pointer(v)) },
		read: func(from []byte, v *V) error {
			*v = *new(V)
			return t.Read(from, unsafe.Pointer(v))
		},
	}
}

// failing returns the codec of a type that cannot be stored. The error fails the job, because a
// panic in the declaration would stop the worker's other workflows too.
func failing[T any](err error) codec[T] {
	err = sdk.Permanent(err)
	return codec[T]{
		err:    err,
		append: func(to []byte, _ *T) ([]byte, error) { return to, err },
		read:   func([]byte, *T) error { return err },
	}
}

// converter returns a function that rewrites values of another schema for this codec, or nil if
// none is needed. Files of format 1 have no schema, and hold composite values as JSON.
func (c codec[V]) converter(schema string) (func(to, value []byte) ([]byte, error), error) {
	if schema == c.schema || c.err != nil {
		return nil, c.err
	}
	v := new(V)
	if schema == "" {
		return func(to, value []byte) ([]byte, error) {
			*v = *new(V)
			if err := json.Unmarshal(value, v); err != nil {
				return to, err
			}
			return c.append(to, v)
		}, nil
	}
	stored, err := wire.Parse(schema)
	d := format.Decoder{RawStrings: true}
	return func(to, value []byte) ([]byte, error) {
		*v = *new(V)
		doc, err := stored.AppendJSON(nil, value)
		if err = cmp.Or(err, d.JSON(doc, v)); err != nil {
			return to, err
		}
		return c.append(to, v)
	}, err
}

// adapter prepares a cursor to yield records in the encoding of its reader.
type adapter func(*cursor)

func adapterOf[K, V any](keys codec[K], values codec[V]) adapter {
	return func(c *cursor) {
		switch f := &c.file; {
		case f.Format == partFormat && f.Keys == "" && f.Values == "":
			c.invalid = c.damaged("has lost its schema in a program of release 0.2")
		case f.Keys != keys.schema:
			c.invalid = cmp.Or(keys.err, sdk.Permanent(fmt.Errorf("%s has keys of another type than %v", f.Name, reflect.TypeFor[K]())))
		default:
			c.convert, c.invalid = values.converter(f.Values)
		}
	}
}

// describe records the file's key and value schemas. A file without schemas keeps format 1, which
// all releases can read.
func (p *Part) describe(keys, values string) {
	if p.Keys, p.Values = keys, values; keys != "" || values != "" {
		p.Format = partFormat
	}
}

// convertRecord re-encodes the current record in the reader's schema.
func (c *cursor) convertRecord() (err error) {
	if c.converted, err = c.convert(c.converted[:0], c.value); err != nil {
		return sdk.Permanent(fmt.Errorf("%s has values of another type: %w", c.file.Name, err))
	}
	c.rewritten = appendRecord(c.rewritten[:0], c.key, c.converted)
	c.value, c.record = c.converted, c.rewritten
	return nil
}
