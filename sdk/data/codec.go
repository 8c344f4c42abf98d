package data

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/wire"
)

type codec[T any] struct {
	append func(to []byte, v *T) ([]byte, error)
	read   func(from []byte, v *T) error
	schema string // empty for the short forms
	err    error  // set if the type cannot be stored
}

func keyCodec[K any]() codec[K] {
	t := reflect.TypeFor[K]()
	size := t.Size()
	switch kind := t.Kind(); {
	case kind == reflect.String:
		return textCodec[K]()
	case kind >= reflect.Int && kind <= reflect.Int64:
		return fixed(func(v *K) uint64 { return uint64(wire.Signed(unsafe.Pointer(v), size)) ^ 1<<63 },
			func(u uint64, v *K) { format.StoreInteger(unsafe.Pointer(v), size, u^1<<63) })
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		return fixed(func(v *K) uint64 { return wire.Unsigned(unsafe.Pointer(v), size) },
			func(u uint64, v *K) { format.StoreInteger(unsafe.Pointer(v), size, u) })
	case kind == reflect.Float32, kind == reflect.Float64:
		return fixed(func(v *K) uint64 { return wire.OrderedBits(float(v, size)) },
			func(u uint64, v *K) { setFloat(v, size, wire.FromOrderedBits(u)) })
	}
	return compositeKeys[K]()
}

func valueCodec[V any]() codec[V] {
	t := reflect.TypeFor[V]()
	if isJSONMarshaler(t) {
		return compositeValues[V]()
	}
	size := t.Size()
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return textCodec[V]()
	case kind == reflect.Slice && t.Elem().Kind() == reflect.String && !isJSONMarshaler(t.Elem()):
		return textsCodec[V]()
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Int && !isJSONMarshaler(t.Elem()):
		return numbersCodec[V]()
	case kind >= reflect.Int && kind <= reflect.Int64:
		return codec[V]{
			append: func(to []byte, v *V) ([]byte, error) {
				return binary.AppendVarint(to, wire.Signed(unsafe.Pointer(v), size)), nil
			},
			read: func(from []byte, v *V) error {
				i, n := binary.Varint(from)
				format.StoreInteger(unsafe.Pointer(v), size, uint64(i))
				return checkVarint(n, from)
			},
		}
	case kind >= reflect.Uint && kind <= reflect.Uintptr:
		return codec[V]{
			append: func(to []byte, v *V) ([]byte, error) {
				return binary.AppendUvarint(to, wire.Unsigned(unsafe.Pointer(v), size)), nil
			},
			read: func(from []byte, v *V) error {
				u, n := binary.Uvarint(from)
				format.StoreInteger(unsafe.Pointer(v), size, u)
				return checkVarint(n, from)
			},
		}
	case kind == reflect.Float32, kind == reflect.Float64:
		return fixed(func(v *V) uint64 { return math.Float64bits(float(v, size)) },
			func(u uint64, v *V) { setFloat(v, size, math.Float64frombits(u)) })
	case kind == reflect.Struct && t.NumField() == 0:
		return codec[V]{
			append: func(to []byte, _ *V) ([]byte, error) { return to, nil },
			read:   func([]byte, *V) error { return nil },
		}
	}
	return compositeValues[V]()
}

// isJSONMarshaler reports whether t or *t implements json.Marshaler.
func isJSONMarshaler(t reflect.Type) bool {
	marshaler := reflect.TypeFor[json.Marshaler]()
	return t.Implements(marshaler) || reflect.PointerTo(t).Implements(marshaler)
}

// textCodec encodes any string or byte slice type as its bytes. Decoding copies them, because the
// cursor reuses its buffer for the next block.
func textCodec[T any]() codec[T] {
	if reflect.TypeFor[T]().Kind() == reflect.String {
		return codec[T]{
			append: func(to []byte, v *T) ([]byte, error) { return append(to, *(*string)(unsafe.Pointer(v))...), nil },
			read:   func(from []byte, v *T) error { *(*string)(unsafe.Pointer(v)) = string(from); return nil },
		}
	}
	return codec[T]{
		append: func(to []byte, v *T) ([]byte, error) { return append(to, *(*[]byte)(unsafe.Pointer(v))...), nil },
		read:   func(from []byte, v *T) error { *(*[]byte)(unsafe.Pointer(v)) = append([]byte{}, from...); return nil },
	}
}

// arenaBytes is the size of an allocation that short strings share. A reducer that retains one of
// the strings keeps the whole allocation alive.
const arenaBytes = 1 << 10

// withArena returns a codec that decodes short strings into shared allocations, which is cheaper
// than interning them. It returns c for other types. The result is not safe for concurrent use.
func withArena[V any](c codec[V]) codec[V] {
	if t := reflect.TypeFor[V](); t.Kind() != reflect.String || isJSONMarshaler(t) {
		return c
	}
	var room []byte
	c.read = func(from []byte, v *V) error {
		text := (*string)(unsafe.Pointer(v))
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
	return c
}

// textsCodec encodes a []string as its length, followed by the length and bytes of each string. A
// nil slice is encoded as no bytes.
func textsCodec[T any]() codec[T] {
	return codec[T]{
		append: func(to []byte, v *T) ([]byte, error) {
			list := *(*[]string)(unsafe.Pointer(v))
			if list == nil {
				return to, nil
			}
			to = binary.AppendUvarint(to, uint64(len(list)))
			for _, s := range list {
				to = append(binary.AppendUvarint(to, uint64(len(s))), s...)
			}
			return to, nil
		},
		read: func(from []byte, v *T) error {
			list := (*[]string)(unsafe.Pointer(v))
			if *list = nil; len(from) == 0 {
				return nil
			}
			count, n := binary.Uvarint(from)
			// All the strings share this one copy.
			text := string(from[max(n, 0):])
			if n <= 0 || count > uint64(len(text)) {
				return fmt.Errorf("%w: a broken list", errDamaged)
			}
			*list = make([]string, count)
			for i := range *list {
				size, n := binary.Uvarint(from[len(from)-len(text):])
				if n <= 0 || size > uint64(len(text)-n) {
					return fmt.Errorf("%w: a broken list", errDamaged)
				}
				(*list)[i], text = text[n:n+int(size)], text[n+int(size):]
			}
			return nil
		},
	}
}

// numbersCodec encodes a []int as its length, followed by the difference between each element and
// the previous one, which is small in a sorted list. A nil slice is encoded as no bytes.
func numbersCodec[T any]() codec[T] {
	return codec[T]{
		append: func(to []byte, v *T) ([]byte, error) {
			list := *(*[]int)(unsafe.Pointer(v))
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
		read: func(from []byte, v *T) error {
			list := (*[]int)(unsafe.Pointer(v))
			if *list = nil; len(from) == 0 {
				return nil
			}
			count, n := binary.Uvarint(from)
			if n <= 0 || count > uint64(len(from)) {
				return fmt.Errorf("%w: a broken list", errDamaged)
			}
			*list = make([]int, count)
			last := 0
			for i := range *list {
				from = from[n:]
				var distance int64
				if distance, n = binary.Varint(from); n <= 0 {
					return fmt.Errorf("%w: a broken list", errDamaged)
				}
				last += int(distance)
				(*list)[i] = last
			}
			return checkVarint(n, from)
		},
	}
}

// fixed returns a codec that encodes a value as eight big-endian bytes.
func fixed[T any](get func(*T) uint64, set func(uint64, *T)) codec[T] {
	return codec[T]{
		append: func(to []byte, v *T) ([]byte, error) { return binary.BigEndian.AppendUint64(to, get(v)), nil },
		read: func(from []byte, v *T) error {
			if len(from) != 8 {
				return fmt.Errorf("%w: a number of %d bytes", errDamaged, len(from))
			}
			set(binary.BigEndian.Uint64(from), v)
			return nil
		},
	}
}

// checkVarint returns an error unless a varint of n bytes took up all of from.
func checkVarint(n int, from []byte) error {
	if n != len(from) || n == 0 {
		return fmt.Errorf("%w: a number of %d bytes", errDamaged, len(from))
	}
	return nil
}

// float and setFloat access a value of any floating-point type by its size. The caller has checked
// its kind.

func float[T any](v *T, size uintptr) float64 {
	if size == 4 {
		return float64(*(*float32)(unsafe.Pointer(v)))
	}
	return *(*float64)(unsafe.Pointer(v))
}

func setFloat[T any](v *T, size uintptr, f float64) {
	if size == 4 {
		*(*float32)(unsafe.Pointer(v)) = float32(f)
		return
	}
	*(*float64)(unsafe.Pointer(v)) = f
}
