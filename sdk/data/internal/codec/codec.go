// Package codec encodes the keys and values of a job, names their encodings, and converts stored
// ones for a reader with other types.
package codec

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Typed is a typed view of the Codec for keys or values of type T. It holds no logic, so
// that almost no code is compiled again for each T.
type Typed[T any] struct{ Untyped *Codec }

// Read decodes a key or a value.
func (c Typed[T]) Read(from []byte, v *T) error { return c.Untyped.Read(from, unsafe.Pointer(v)) }

// Codec encodes the values of one Go type. Numbers, strings and some lists, which most jobs emit,
// have compact "short forms". All other types are composite, and are encoded by package rowcodec.
type Codec struct {
	Type reflect.Type
	// The argument v of Append and Read must point to a value of type Type.
	Append func(to []byte, v unsafe.Pointer) ([]byte, error)
	Read   func(from []byte, v unsafe.Pointer) error

	composite *rowcodec.Type // nil for the short forms
	Schema    string         // empty for the short forms
	Err       error          // set if the type cannot be stored
}

// ForKey returns an order-preserving codec: the encoded keys sort as cmp.Compare sorts the keys,
// so sorting and merging only compare bytes.
//
//go:noinline
func ForKey[K any]() Typed[K] {
	c := newKeyCodec(reflect.TypeFor[K]())
	if t := c.composite; t != nil { // set here, because zeroing a value by reflection is slower
		c.Read = func(from []byte, k unsafe.Pointer) error {
			*(*K)(k) = *new(K)
			return t.ReadKey(from, k)
		}
	}
	return Typed[K]{c}
}

// ForValue returns a codec for values. It need not preserve order, so it uses varints.
//
//go:noinline
func ForValue[V any]() Typed[V] {
	c := newValueCodec(reflect.TypeFor[V]())
	if t := c.composite; t != nil {
		c.Read = func(from []byte, v unsafe.Pointer) error {
			*(*V)(v) = *new(V)
			return t.Read(from, v)
		}
	}
	return Typed[V]{c}
}

// newKeyCodec is the non-generic part of ForKey. It leaves Read unset for a composite type.
func newKeyCodec(t reflect.Type) *Codec {
	size := t.Size()
	switch kind := t.Kind(); {
	case kind == reflect.String:
		return textCodec(t)
	case kind >= reflect.Int && kind <= reflect.Int64:
		return fixed(t, func(v unsafe.Pointer) uint64 { return uint64(rowcodec.Signed(v, size)) ^ 1<<63 },
			func(u uint64, v unsafe.Pointer) error { return setSigned(v, t, size, int64(u^1<<63)) })
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		return fixed(t, func(v unsafe.Pointer) uint64 { return rowcodec.Unsigned(v, size) },
			func(u uint64, v unsafe.Pointer) error { return setUnsigned(v, t, size, u) })
	case kind == reflect.Float32, kind == reflect.Float64:
		return fixed(t, func(v unsafe.Pointer) uint64 { return rowcodec.OrderedBits(float(v, size)) },
			func(u uint64, v unsafe.Pointer) error { setFloat(v, size, rowcodec.FromOrderedBits(u)); return nil })
	}
	return compositeKeys(t)
}

// AppendDelimited encodes a key so that more can follow without changing its order. Only a string
// needs an end for that.
func (c *Codec) AppendDelimited(to []byte, key unsafe.Pointer) ([]byte, error) {
	if c.Type.Kind() == reflect.String {
		return rowcodec.AppendTerminated(to, *(*string)(key)), nil
	}
	return c.Append(to, key)
}

// Undelimited returns the usual encoding of a key from AppendDelimited.
func (c *Codec) Undelimited(key []byte) []byte {
	if c.Type.Kind() == reflect.String {
		return rowcodec.ReadTerminated(key)
	}
	return key
}

// newValueCodec is the non-generic part of ForValue. It leaves Read unset for a composite type.
func newValueCodec(t reflect.Type) *Codec {
	if format.IsJSONMarshaler(t) {
		return compositeValues(t)
	}
	size := t.Size()
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return textCodec(t)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.String && !format.IsJSONMarshaler(t.Elem()):
		return textsCodec(t)
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Int && !format.IsJSONMarshaler(t.Elem()):
		return numbersCodec(t)
	case kind >= reflect.Int && kind <= reflect.Int64:
		return &Codec{
			Type: t,
			Append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
				return binary.AppendVarint(to, rowcodec.Signed(v, size)), nil
			},
			Read: func(from []byte, v unsafe.Pointer) error {
				i, n := binary.Varint(from)
				if err := checkVarint(n, from); err != nil {
					return err
				}
				return setSigned(v, t, size, i)
			},
		}
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		return &Codec{
			Type: t,
			Append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
				return binary.AppendUvarint(to, rowcodec.Unsigned(v, size)), nil
			},
			Read: func(from []byte, v unsafe.Pointer) error {
				u, n := binary.Uvarint(from)
				if err := checkVarint(n, from); err != nil {
					return err
				}
				return setUnsigned(v, t, size, u)
			},
		}
	case kind == reflect.Float32, kind == reflect.Float64:
		return fixed(t, func(v unsafe.Pointer) uint64 { return math.Float64bits(float(v, size)) },
			func(u uint64, v unsafe.Pointer) error { setFloat(v, size, math.Float64frombits(u)); return nil })
	case kind == reflect.Struct && t.NumField() == 0:
		return &Codec{
			Type:   t,
			Append: func(to []byte, _ unsafe.Pointer) ([]byte, error) { return to, nil },
			Read:   func([]byte, unsafe.Pointer) error { return nil },
		}
	}
	return compositeValues(t)
}

// textCodec encodes any string or byte slice type as its bytes. Decoding copies them, because the
// cursor reuses its buffer for the next block.
func textCodec(t reflect.Type) *Codec {
	if t.Kind() == reflect.String {
		return &Codec{
			Type:   t,
			Append: func(to []byte, v unsafe.Pointer) ([]byte, error) { return append(to, *(*string)(v)...), nil },
			Read:   func(from []byte, v unsafe.Pointer) error { *(*string)(v) = string(from); return nil },
		}
	}
	return &Codec{
		Type:   t,
		Append: AppendBytes,
		Read:   func(from []byte, v unsafe.Pointer) error { *(*[]byte)(v) = append([]byte{}, from...); return nil },
	}
}

// AppendBytes appends the []byte that v points to.
func AppendBytes(to []byte, v unsafe.Pointer) ([]byte, error) {
	return append(to, *(*[]byte)(v)...), nil
}

// arenaBytes is the size of an allocation that short strings share. A reducer that retains one of
// the strings keeps the whole allocation alive.
const arenaBytes = 1 << 10

// WithArena returns a codec that decodes short strings into shared allocations, which is cheaper
// than interning them. It returns c for other types. The result is not safe for concurrent use.
func (c *Codec) WithArena() *Codec {
	if c.Type.Kind() != reflect.String || format.IsJSONMarshaler(c.Type) {
		return c
	}
	var room []byte
	shared := *c
	shared.Read = func(from []byte, v unsafe.Pointer) error {
		text := (*string)(v)
		if len(from) == 0 || len(from) > arenaBytes/8 {
			*text = string(from)
			return nil
		}
		if len(from) > len(room) {
			room = make([]byte, arenaBytes)
		}
		n := copy(room, from)
		*text, room = unsafe.String(&room[0], n), room[n:]
		return nil
	}
	return &shared
}

// Borrowing returns a codec whose strings are valid only as long as the bytes that they were read
// from. It returns c for other types, and for those whose marshalers could keep a string.
func (c *Codec) Borrowing() *Codec {
	if c.Type.Kind() != reflect.String || format.HasMarshaler(c.Type) {
		return c
	}
	borrower := *c
	borrower.Read = func(from []byte, v unsafe.Pointer) error {
		*(*string)(v) = unsafe.String(unsafe.SliceData(from), len(from))
		return nil
	}
	return &borrower
}

// textsCodec encodes a []string as its length, followed by the length and bytes of each string. A
// nil slice is encoded as no bytes.
func textsCodec(t reflect.Type) *Codec {
	return &Codec{
		Type: t,
		Append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
			list := *(*[]string)(v)
			if list == nil {
				return to, nil
			}
			to = binary.AppendUvarint(to, uint64(len(list)))
			for _, s := range list {
				to = append(binary.AppendUvarint(to, uint64(len(s))), s...)
			}
			return to, nil
		},
		Read: func(from []byte, v unsafe.Pointer) error {
			list := (*[]string)(v)
			*list = nil
			if len(from) == 0 {
				return nil
			}
			count, n := binary.Uvarint(from)
			// All the strings share this one copy.
			text := string(from[max(n, 0):])
			if n <= 0 || count > uint64(len(text)) {
				return fmt.Errorf("%w: a malformed list", spill.ErrDamaged)
			}
			*list = make([]string, count)
			for i := range *list {
				size, n := binary.Uvarint(from[len(from)-len(text):])
				if n <= 0 || size > uint64(len(text)-n) {
					return fmt.Errorf("%w: a malformed list", spill.ErrDamaged)
				}
				(*list)[i], text = text[n:n+int(size)], text[n+int(size):]
			}
			return nil
		},
	}
}

// numbersCodec encodes a []int as its length, followed by the difference between each element and
// the previous one, which is small in a sorted list. A nil slice is encoded as no bytes.
func numbersCodec(t reflect.Type) *Codec {
	return &Codec{
		Type: t,
		Append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
			list := *(*[]int)(v)
			if list == nil {
				return to, nil
			}
			to = binary.AppendUvarint(to, uint64(len(list)))
			last := 0
			for _, n := range list {
				to = binary.AppendVarint(to, int64(n-last))
				last = n
			}
			return to, nil
		},
		Read: func(from []byte, v unsafe.Pointer) error {
			list := (*[]int)(v)
			*list = nil
			if len(from) == 0 {
				return nil
			}
			count, n := binary.Uvarint(from)
			if n <= 0 || count > uint64(len(from)) {
				return fmt.Errorf("%w: a malformed list", spill.ErrDamaged)
			}
			*list = make([]int, count)
			last := 0
			for i := range *list {
				from = from[n:]
				var distance int64
				distance, n = binary.Varint(from)
				if n <= 0 {
					return fmt.Errorf("%w: a malformed list", spill.ErrDamaged)
				}
				last += int(distance)
				(*list)[i] = last
			}
			return checkVarint(n, from)
		},
	}
}

// fixed returns a codec that encodes a value as eight big-endian bytes.
func fixed(t reflect.Type, get func(unsafe.Pointer) uint64, set func(uint64, unsafe.Pointer) error) *Codec {
	return &Codec{
		Type: t,
		Append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
			return binary.BigEndian.AppendUint64(to, get(v)), nil
		},
		Read: func(from []byte, v unsafe.Pointer) error {
			if len(from) != 8 {
				return fmt.Errorf("%w: a number of %d bytes", spill.ErrDamaged, len(from))
			}
			return set(binary.BigEndian.Uint64(from), v)
		},
	}
}

// checkVarint returns an error unless a varint of n bytes took up the whole input.
func checkVarint(n int, from []byte) error {
	if n != len(from) || n == 0 {
		return fmt.Errorf("%w: a number of %d bytes", spill.ErrDamaged, len(from))
	}
	return nil
}

// setSigned and setUnsigned store an integer of type t and the given size. All sizes share one
// encoding, so a wider type may have written it.

func setSigned(v unsafe.Pointer, t reflect.Type, size uintptr, i int64) error {
	format.StoreInteger(v, size, uint64(i))
	if size < 8 && rowcodec.Signed(v, size) != i {
		return rowcodec.OutOfRange(i, t)
	}
	return nil
}

func setUnsigned(v unsafe.Pointer, t reflect.Type, size uintptr, u uint64) error {
	format.StoreInteger(v, size, u)
	if size < 8 && rowcodec.Unsigned(v, size) != u {
		return rowcodec.OutOfRange(u, t)
	}
	return nil
}

// float and setFloat access a value of any floating-point type by its size. The caller has checked
// its kind.

func float(v unsafe.Pointer, size uintptr) float64 {
	if size == 4 {
		return float64(*(*float32)(v))
	}
	return *(*float64)(v)
}

func setFloat(v unsafe.Pointer, size uintptr, f float64) {
	if size == 4 {
		*(*float32)(v) = float32(f)
		return
	}
	*(*float64)(v) = f
}
