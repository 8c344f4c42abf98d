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

// codec writes values of one type into files and reads them. Numbers and strings, which most programs emit, have short
// forms of their own; all other types are encoded by package wire.
type codec[T any] struct {
	append func(to []byte, v *T) ([]byte, error)
	read   func(from []byte, v *T) error
	schema string // empty for the short forms
	err    error  // set if the type cannot be stored
}

// keyCodec writes keys so that the order of the bytes is that of cmp.Compare: then sorting and merging compare bytes.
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

// valueCodec writes values. Their order does not matter, so that small numbers are short.
func valueCodec[V any]() codec[V] {
	t := reflect.TypeFor[V]()
	if speaks(t) {
		return compositeValues[V]()
	}
	size := t.Size()
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return textCodec[V]()
	case kind == reflect.Slice && t.Elem().Kind() == reflect.String && !speaks(t.Elem()):
		return textsCodec[V]()
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Int && !speaks(t.Elem()):
		return numbersCodec[V]()
	case kind >= reflect.Int && kind <= reflect.Int64:
		return codec[V]{
			append: func(to []byte, v *V) ([]byte, error) {
				return binary.AppendVarint(to, wire.Signed(unsafe.Pointer(v), size)), nil
			},
			read: func(from []byte, v *V) error {
				i, n := binary.Varint(from)
				format.StoreInteger(unsafe.Pointer(v), size, uint64(i))
				return wholly(n, from)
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
				return wholly(n, from)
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

// speaks reports whether a type has a JSON of its own.
func speaks(t reflect.Type) bool {
	marshaler := reflect.TypeFor[json.Marshaler]()
	return t.Implements(marshaler) || reflect.PointerTo(t).Implements(marshaler)
}

// textCodec is for strings and byte slices of any name. What is read is a copy: the buffer goes on to the next block.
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

// sharedBytes is how much memory short strings share. One that a reducer keeps holds all of it.
const sharedBytes = 1 << 10

// sharing is a codec of values for one goroutine, which makes one allocation for many strings. To look up those that come again costs more than
// to copy them.
func sharing[V any](c codec[V]) codec[V] {
	if t := reflect.TypeFor[V](); t.Kind() != reflect.String || speaks(t) {
		return c
	}
	var room []byte
	c.read = func(from []byte, v *V) error {
		text := (*string)(unsafe.Pointer(v))
		if len(from) == 0 || len(from) > sharedBytes/8 {
			*text = string(from)
			return nil
		}
		if len(from) > len(room) {
			room = make([]byte, sharedBytes)
		}
		n := copy(room, from)
		*text, room = unsafe.String(&room[0], n), room[n:]
		return nil
	}
	return c
}

// textsCodec is for lists of strings: how many, then each with its size. No bytes at all are no list.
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
			text := string(from[max(n, 0):]) // one copy for all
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

// numbersCodec is for lists of int: how many, then the distance of each from the one before, which is short in a list that
// ascends. No bytes at all are no list.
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
			return wholly(n, from)
		},
	}
}

// fixed writes eight bytes, the highest first.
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

func wholly(n int, from []byte) error {
	if n != len(from) || n == 0 {
		return fmt.Errorf("%w: a number of %d bytes", errDamaged, len(from))
	}
	return nil
}

// The functions below look at a number of any named type by its size: its kind was checked by who calls them.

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
