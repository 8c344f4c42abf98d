package data

import (
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
)

// compositeKeys returns the codec of a key type that is not a string or a number.
func compositeKeys(t reflect.Type) *untypedCodec {
	w, err := rowcodec.CompileKey(t)
	if err != nil {
		return failing(t, fmt.Errorf("invalid key type: %w", err))
	}
	return &untypedCodec{typ: t, append: w.AppendKey, composite: w, schema: w.String()}
}

// compositeValues returns the codec of a value type that has no short form.
func compositeValues(t reflect.Type) *untypedCodec {
	w, err := rowcodec.Compile(t)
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

// equalsLikeGo reports whether two keys have equal bytes exactly if they are ==. NaN is not == itself.
func (c *untypedCodec) equalsLikeGo() bool {
	if c.composite != nil {
		return c.composite.EqualsLikeGo()
	}
	return c.typ.Kind() != reflect.Float32 && c.typ.Kind() != reflect.Float64
}
