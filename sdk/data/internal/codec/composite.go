package codec

import (
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
)

// compositeKeys returns the codec of a key type that is not a string or a number.
func compositeKeys(t reflect.Type) *Codec {
	w, err := rowcodec.CompileKey(t)
	if err != nil {
		return failing(t, fmt.Errorf("invalid key type: %w", err))
	}
	return &Codec{Type: t, Append: w.AppendKey, composite: w, Schema: w.String()}
}

// compositeValues returns the codec of a value type that has no short form.
func compositeValues(t reflect.Type) *Codec {
	w, err := rowcodec.Compile(t)
	if err != nil {
		return failing(t, fmt.Errorf("invalid value type: %w", err))
	}
	return &Codec{Type: t, Append: w.Append, composite: w, Schema: w.String()}
}

// failing returns the codec of a type that cannot be stored. The error fails the job, because a
// panic in the declaration would stop the worker's other workflows too.
func failing(t reflect.Type, err error) *Codec {
	err = sdk.Permanent(err)
	return &Codec{
		Type:   t,
		Err:    err,
		Append: func(to []byte, _ unsafe.Pointer) ([]byte, error) { return to, err },
		Read:   func([]byte, unsafe.Pointer) error { return err },
	}
}

// EqualsLikeGo reports whether two keys have equal bytes exactly if they are ==. NaN is not ==
// itself.
func (c *Codec) EqualsLikeGo() bool {
	if c.composite != nil {
		return c.composite.EqualsLikeGo()
	}
	return c.Type.Kind() != reflect.Float32 && c.Type.Kind() != reflect.Float64
}
