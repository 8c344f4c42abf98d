package data

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/notice"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// rowTypes names the encodings of a file's keys and values, like the same fields of Stored. A Part
// has no schema for the short forms, so only these names tell an int from a string. They are empty
// if an earlier release has not recorded them, and the reader's types are then trusted.
type rowTypes struct {
	KeyType   string `json:"key_type,omitempty" fanfold:"shapeless"`
	ValueType string `json:"value_type,omitempty" fanfold:"shapeless"`
}

// typesOf returns the names of the encodings of two codecs.
func typesOf(keys, values *untypedCodec) rowTypes {
	return rowTypes{KeyType: keys.typeName(), ValueType: values.typeName()}
}

func (t *Stored) types() rowTypes { return rowTypes{KeyType: t.KeyType, ValueType: t.ValueType} }

// shortTypes has a Go type that holds all the values of each short form.
var shortTypes = map[string]reflect.Type{
	"int":      reflect.TypeFor[int64](),
	"uint":     reflect.TypeFor[uint64](),
	"float32":  reflect.TypeFor[float32](),
	"float64":  reflect.TypeFor[float64](),
	"string":   reflect.TypeFor[string](),
	lineType:   reflect.TypeFor[string](),
	"bytes":    reflect.TypeFor[[]byte](),
	"[]string": reflect.TypeFor[[]string](),
	"[]int":    reflect.TypeFor[[]int](),
	"none":     reflect.TypeFor[struct{}](),
}

func isTextForm(name string) bool { return name == "string" || name == "bytes" || name == lineType }

// readsAs reports whether the bytes of one short form mean the same in another.
func readsAs(stored, wanted string) bool {
	return stored == wanted || isTextForm(stored) && isTextForm(wanted) || stored == "float32" && wanted == "float64"
}

// shownType returns a KeyType, ValueType or schema for a message.
func shownType(name string) string {
	return fmt.Sprintf("%.300s", cmp.Or(strings.ReplaceAll(name, schemaType, ""), "unknown"))
}

// adapter prepares a cursor to yield records in the encoding of its reader.
type adapter = func(*spill.Cursor)

// adapterOf returns the adapter for a reader with the given codecs. It converts values of another
// type, and keys from one kind of number to another, which keeps their order.
//
//go:noinline
func adapterOf(keys, values *untypedCodec, stored rowTypes, notices notice.Boundary) adapter {
	return func(c *spill.Cursor) {
		f := &c.Part
		if f.Format == spill.NewestFormat && f.Keys == "" && f.Values == "" {
			c.Invalid = c.Damaged("lost its schema in an application built with release 0.2")
			return
		}
		k := conversion{file: f.Name, what: "key", schema: f.Keys, form: stored.KeyType, to: keys, notices: notices}
		v := conversion{
			file: f.Name, what: "value", schema: f.Values, form: stored.ValueType, to: values, notices: notices,
		}
		var keyErr, valueErr error
		c.ConvertKey, keyErr = k.ofKeys()
		c.Convert, valueErr = v.ofValues()
		c.Invalid = cmp.Or(keys.err, values.err, keyErr, valueErr)
	}
}

// conversion re-encodes the keys or the values of a file for a reader with another type.
type conversion struct {
	file, what string
	schema     string // of the stored type, if that is composite
	form       string // otherwise its name, if that is known
	to         *untypedCodec
	notices    notice.Boundary
}

// rewrite appends another encoding of a stored key or value. It is nil if none is needed.
type rewrite = func(to, stored []byte) ([]byte, error)

// mismatch returns the error for a stored type that the reader's cannot hold.
func (c conversion) mismatch(cause error) error {
	return sdk.Permanent(fmt.Errorf("%s has %ss of another type: %s cannot be read as %v: %w",
		c.file, c.what, shownType(cmp.Or(c.schema, c.form)), c.to.typ, cause))
}

// unchanged reports whether the reader's codec decodes the stored bytes as they are.
func (c conversion) unchanged() bool {
	return c.schema == c.to.schema && (c.schema != "" || shortTypes[c.form] == nil || readsAs(c.form, c.to.typeName()))
}

func (c conversion) ofKeys() (rewrite, error) {
	switch {
	case c.unchanged():
		return nil, nil
	case c.schema != c.to.schema, isTextForm(c.form), isTextForm(c.to.typeName()):
		return nil, c.mismatch(fmt.Errorf("they would have another order as %s", shownType(c.to.typeName())))
	}
	return c.fromShortForm(newKeyCodec(shortTypes[c.form]))
}

func (c conversion) ofValues() (rewrite, error) {
	switch {
	case c.unchanged(), c.to.typeName() == "none": // that reader asks for no value
		return nil, nil
	case c.schema != "":
		return c.fromSchema(c.schema)
	case shortTypes[c.form] == nil, isTextForm(c.form) && c.to.schema != "" && c.to.schema != "*string":
		return c.fromDocuments(), nil
	}
	return c.fromShortForm(newValueCodec(shortTypes[c.form]))
}

// fromDocuments converts JSON: the composite values of format 1, or strings that hold documents.
func (c conversion) fromDocuments() rewrite {
	v := reflect.New(c.to.typ)
	return func(to, stored []byte) ([]byte, error) {
		v.Elem().SetZero()
		if err := json.Unmarshal(stored, v.Interface()); err != nil {
			return to, c.mismatch(err)
		}
		return c.to.append(to, v.UnsafePointer())
	}
}

// fromShortForm first gives a value the encoding of package rowcodec, so that a number converts by the
// same rules on its own and in a struct.
func (c conversion) fromShortForm(from *untypedCodec) (rewrite, error) {
	composite := compositeValues(from.typ)
	convert, err := c.fromSchema(composite.schema)
	v := reflect.New(from.typ).UnsafePointer()
	var encoded []byte
	return func(to, stored []byte) (_ []byte, err error) {
		if err = from.read(stored, v); err != nil {
			return to, err
		}
		if encoded, err = composite.append(encoded[:0], v); err != nil {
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
	changes := from.ChangesTo(c.to.typ, "the "+c.what)
	reportOnce := func(texts *[]string) {
		for _, text := range *texts {
			c.notices.Add(text, 0)
		}
		*texts = nil
	}
	reportOnce(&changes.Always)
	v := reflect.New(c.to.typ)
	d := format.Decoder{RawStrings: true}
	return func(to, stored []byte) ([]byte, error) {
		v.Elem().SetZero()
		doc, retyped, err := from.Convert(nil, stored)
		if err = cmp.Or(err, d.JSON(doc, v.Interface())); err != nil {
			// Not %w: this is no bad record, which a job could skip.
			return to, c.mismatch(fmt.Errorf("%v", err))
		}
		if retyped {
			reportOnce(&changes.IfRetyped)
		}
		if d.Rounded {
			reportOnce(&changes.IfRounded)
		}
		if d.SawNull {
			reportOnce(&changes.IfNull)
		}
		return c.to.append(to, v.UnsafePointer())
	}, nil
}

// runAdapter returns the adapter of a reduce task. stored has the types of the runs by file name.
// Keys are not converted, because their bytes have chosen their partitions.
func (p *program) runAdapter(stored map[string]rowTypes, notices notice.Boundary) adapter {
	keys := p.runKeys()
	return func(c *spill.Cursor) {
		types := stored[c.Part.Name]
		switch {
		case p.stream != nil:
		case types.KeyType != "" && !readsAs(types.KeyType, keys.typeName()):
			c.Invalid = errRedeployed("keys", types.KeyType, keys.typeName())
		default:
			adapterOf(keys, p.values, types, notices)(c)
		}
	}
}

func errRedeployed(what, stored, wanted string) error {
	return sdk.Permanent(fmt.Errorf("finished tasks have written %s of another type, %s instead of %s: "+
		"submit the job again, because a retry keeps their files", what, shownType(stored), shownType(wanted)))
}

// tableTypes returns the types of a table's parts, which a deploy may have changed since they were
// written. Parts with schemas may differ, but a table has room for the name of only one short form.
func (p *program) tableTypes(made []reduceOutput) (rowTypes, error) {
	own := typesOf(p.keys, p.results)
	if p.stream != nil {
		return rowTypes{KeyType: own.KeyType, ValueType: lineType}, nil
	}
	var found rowTypes
	for _, r := range made {
		var keyErr, valueErr error
		if sum(r.Part.Rows) > 0 {
			found.KeyType, keyErr = commonType("keys", found.KeyType, r.KeyType)
		}
		if sum(r.Part.Rows) > 0 && r.Part.Values == "" {
			found.ValueType, valueErr = commonType("values", found.ValueType, r.ValueType)
		}
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return own, err
		}
	}
	return rowTypes{KeyType: cmp.Or(found.KeyType, own.KeyType), ValueType: cmp.Or(found.ValueType, own.ValueType)}, nil
}

// commonType returns the name that describes the bytes of both types, of which either may be unknown.
func commonType(what, a, b string) (string, error) {
	switch {
	case a == "", readsAs(a, b):
		return b, nil
	case b == "", readsAs(b, a):
		return a, nil
	}
	return "", errRedeployed(what, a, b)
}
