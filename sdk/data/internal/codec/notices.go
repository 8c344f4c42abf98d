package codec

import (
	"fmt"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/notice"
)

// Checked returns a codec that reports what the values that it encodes lose.
func (c *Codec) Checked(notices notice.Boundary) *Codec {
	if c.composite == nil {
		return c
	}
	check := notices.Values(c.Type, notice.Stored)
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

// NoticeMarshaler reports keys that are compared by the output of a marshaler.
func (c *Codec) NoticeMarshaler(notices notice.Boundary, verb string) {
	if c.composite == nil {
		return
	}
	if t := c.composite.Marshaler(); t != nil {
		notices.Add(fmt.Sprintf("keys %s by the text that the marshaler of %.120v writes, not by their value: "+
			"use a plain number, string or time.Time instead", verb, t), 0)
	}
}
