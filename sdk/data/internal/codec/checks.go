package codec

import (
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
)

// Checked returns a codec that fails for a value that would lose something.
func (c *Codec) Checked() *Codec {
	if c.composite == nil {
		return c
	}
	check := fieldloss.Values(c.Type, fieldloss.Stored)
	if check == nil {
		return c
	}
	own := *c
	own.Append = func(to []byte, v unsafe.Pointer) ([]byte, error) {
		to, err := c.Append(to, v)
		if err != nil {
			return to, err
		}
		return to, check(reflect.NewAt(c.Type, v).Elem())
	}
	return &own
}

// CheckOrder returns an error for keys whose marshalers may sort them otherwise than their values.
func (c *Codec) CheckOrder() error {
	if c.composite == nil {
		return nil
	}
	return fieldloss.CheckOrder(c.composite.Marshalers())
}

// CheckMatching returns an error for keys whose marshalers may write equal values differently.
func (c *Codec) CheckMatching() error {
	if c.composite == nil {
		return nil
	}
	return fieldloss.CheckMatching(c.composite.Marshalers())
}
