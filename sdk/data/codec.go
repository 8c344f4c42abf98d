package data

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

// codec is a typed view of the untypedCodec for keys or values of type T. It holds no logic, so
// that almost no code is compiled again for each T.
type codec[T any] struct{ untyped *untypedCodec }

// read decodes a key or a value.
func (c codec[T]) read(from []byte, v *T) error { return c.untyped.read(from, unsafe.Pointer(v)) }

// untypedCodec encodes the values of one Go type. Numbers, strings and some lists, which most jobs
// emit, have compact "short forms". All other types are composite, and are encoded by package rowcodec.
type untypedCodec struct {
	typ reflect.Type
	// The argument v of append and read must point to a value of type typ.
	append func(to []byte, v unsafe.Pointer) ([]byte, error)
	read   func(from []byte, v unsafe.Pointer) error

	composite *rowcodec.Type // nil for the short forms
	schema    string         // empty for the short forms
	err       error          // set if the type cannot be stored
}

// keyCodec returns an order-preserving codec: the encoded keys sort as cmp.Compare sorts the keys,
// so sorting and merging only compare bytes.
//
//go:noinline
func keyCodec[K any]() codec[K] {
	c := newKeyCodec(reflect.TypeFor[K]())
	if t := c.composite; t != nil { // set here, because zeroing a value by reflection is slower
		c.read = func(from []byte, k unsafe.Pointer) error {
			*(*K)(k) = *new(K)
			return t.ReadKey(from, k)
		}
	}
	return codec[K]{c}
}

// valueCodec returns a codec for values. It need not preserve order, so it uses varints.
//
//go:noinline
func valueCodec[V any]() codec[V] {
	c := newValueCodec(reflect.TypeFor[V]())
	if t := c.composite; t != nil {
		c.read = func(from []byte, v unsafe.Pointer) error {
			*(*V)(v) = *new(V)
			return t.Read(from, v)
		}
	}
	return codec[V]{c}
}

// newKeyCodec is the non-generic part of keyCodec. It leaves read unset for a composite type.
func newKeyCodec(t reflect.Type) *untypedCodec {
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

// appendDelimited encodes a key so that more can follow without changing its order. Only a string
// needs an end for that.
func (c *untypedCodec) appendDelimited(to []byte, key unsafe.Pointer) ([]byte, error) {
	if c.typ.Kind() == reflect.String {
		return rowcodec.AppendTerminated(to, *(*string)(key)), nil
	}
	return c.append(to, key)
}

// undelimited returns the usual encoding of a key from appendDelimited.
func (c *untypedCodec) undelimited(key []byte) []byte {
	if c.typ.Kind() == reflect.String {
		return rowcodec.ReadTerminated(key)
	}
	return key
}

// newValueCodec is the non-generic part of valueCodec. It leaves read unset for a composite type.
func newValueCodec(t reflect.Type) *untypedCodec {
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
		return &untypedCodec{
			typ: t,
			append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
				return binary.AppendVarint(to, rowcodec.Signed(v, size)), nil
			},
			read: func(from []byte, v unsafe.Pointer) error {
				i, n := binary.Varint(from)
				if err := checkVarint(n, from); err != nil {
					return err
				}
				return setSigned(v, t, size, i)
			},
		}
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		return &untypedCodec{
			typ: t,
			append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
				return binary.AppendUvarint(to, rowcodec.Unsigned(v, size)), nil
			},
			read: func(from []byte, v unsafe.Pointer) error {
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
		return &untypedCodec{
			typ:    t,
			append: func(to []byte, _ unsafe.Pointer) ([]byte, error) { return to, nil },
			read:   func([]byte, unsafe.Pointer) error { return nil },
		}
	}
	return compositeValues(t)
}

// textCodec encodes any string or byte slice type as its bytes. Decoding copies them, because the
// cursor reuses its buffer for the next block.
func textCodec(t reflect.Type) *untypedCodec {
	if t.Kind() == reflect.String {
		return &untypedCodec{
			typ:    t,
			append: func(to []byte, v unsafe.Pointer) ([]byte, error) { return append(to, *(*string)(v)...), nil },
			read:   func(from []byte, v unsafe.Pointer) error { *(*string)(v) = string(from); return nil },
		}
	}
	return &untypedCodec{
		typ:    t,
		append: appendBytes,
		read:   func(from []byte, v unsafe.Pointer) error { *(*[]byte)(v) = append([]byte{}, from...); return nil },
	}
}

// appendBytes appends the []byte that v points to.
func appendBytes(to []byte, v unsafe.Pointer) ([]byte, error) {
	return append(to, *(*[]byte)(v)...), nil
}

// arenaBytes is the size of an allocation that short strings share. A reducer that retains one of
// the strings keeps the whole allocation alive.
const arenaBytes = 1 << 10

// withArena returns a codec that decodes short strings into shared allocations, which is cheaper
// than interning them. It returns c for other types. The result is not safe for concurrent use.
func (c *untypedCodec) withArena() *untypedCodec {
	if c.typ.Kind() != reflect.String || format.IsJSONMarshaler(c.typ) {
		return c
	}
	var room []byte
	shared := *c
	shared.read = func(from []byte, v unsafe.Pointer) error {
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

// borrowing returns a codec whose strings are valid only as long as the bytes that they were read
// from. It returns c for other types, and for those whose marshalers could keep a string.
func (c *untypedCodec) borrowing() *untypedCodec {
	if c.typ.Kind() != reflect.String || format.HasMarshaler(c.typ) {
		return c
	}
	borrower := *c
	borrower.read = func(from []byte, v unsafe.Pointer) error {
		*(*string)(v) = unsafe.String(unsafe.SliceData(from), len(from))
		return nil
	}
	return &borrower
}

// textsCodec encodes a []string as its length, followed by the length and bytes of each string. A
// nil slice is encoded as no bytes.
func textsCodec(t reflect.Type) *untypedCodec {
	return &untypedCodec{
		typ: t,
		append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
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
		read: func(from []byte, v unsafe.Pointer) error {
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
func numbersCodec(t reflect.Type) *untypedCodec {
	return &untypedCodec{
		typ: t,
		append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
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
		read: func(from []byte, v unsafe.Pointer) error {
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
func fixed(t reflect.Type, get func(unsafe.Pointer) uint64, set func(uint64, unsafe.Pointer) error) *untypedCodec {
	return &untypedCodec{
		typ: t,
		append: func(to []byte, v unsafe.Pointer) ([]byte, error) {
			return binary.BigEndian.AppendUint64(to, get(v)), nil
		},
		read: func(from []byte, v unsafe.Pointer) error {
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
