package codec

import (
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
)

// Checked returns a codec that reports what the values that it encodes lose.
func (c *Codec) Checked(notices fieldloss.Boundary) *Codec {
	if c.composite == nil {
		return c
	}
	check := notices.Values(c.Type, fieldloss.Stored)
	if check == nil {
		return c
	}
	own := *c
	own.Append = func(to []byte, v unsafe.Pointer) ([]byte, error) {
		to, err := c.Append(to, v)
		if err == nil {
			check(reflect.NewAt(c.Type, v).Elem())
		}
		return to, err
	}
	return &own
}

// NoticeOrder reports keys whose marshalers may sort them otherwise than their values.
func (c *Codec) NoticeOrder(notices fieldloss.Boundary) {
	if c.composite != nil {
		notices.CheckOrder(c.composite.Marshalers())
	}
}

// NoticeMatching reports keys whose marshalers may write equal values differently.
func (c *Codec) NoticeMatching(notices fieldloss.Boundary) {
	if c.composite != nil {
		notices.CheckMatching(c.composite.Marshalers())
	}
}
