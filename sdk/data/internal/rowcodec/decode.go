package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

var errMalformed = errors.New("the stored value does not fit its type")

// ErrRange marks a stored integer that the reader's narrower type cannot hold.
var ErrRange = errors.New("is out of range")

// OutOfRange returns an ErrRange, which no retry can fix.
func OutOfRange[T int64 | uint64](stored T, to reflect.Type) error {
	return sdk.Permanent(fmt.Errorf("the stored %T %d %w for %v", stored, stored, ErrRange, to))
}

// source holds the unread bytes of an encoded value. After an error, all reads return zeros.
type source struct {
	rest   []byte
	err    error
	blamed bool // err names a field
	depth  int
	// For the conversion to JSON: key is set if rest has the key encoding, and printing if the
	// output is for a Printer.
	key, printing bool
	retyped       bool // see Type.Convert
}

func (s *source) fail(err error) {
	if s.err == nil && err != nil {
		s.rest, s.err = nil, err
	}
}

// blame adds the name of the innermost field to the error.
func (s *source) blame(field string) {
	if !s.blamed {
		s.blamed = true
		s.err = fmt.Errorf("field %s: %w", strings.TrimLeft(field, "@!"), s.err)
	}
}

func (s *source) end() error {
	if len(s.rest) > 0 {
		return errMalformed
	}
	return s.err
}

func (s *source) uvarint() uint64 {
	u, n := binary.Uvarint(s.rest)
	if n <= 0 {
		s.fail(errMalformed)
		return 0
	}
	s.rest = s.rest[n:]
	return u
}

func (s *source) varint() int64 {
	u := s.uvarint()
	return int64(u>>1) ^ -int64(u&1)
}

func (s *source) take(n uint64) (taken []byte) {
	if n > uint64(len(s.rest)) {
		s.fail(errMalformed)
		return make([]byte, 8)
	}
	taken, s.rest = s.rest[:n], s.rest[n:]
	return taken
}

// count returns the length of a list, or -1 for nil.
func (s *source) count() int {
	u := s.uvarint()
	if u > uint64(len(s.rest))+1 || s.depth > maxDepth+2 {
		s.fail(errMalformed)
		return -1
	}
	return int(u) - 1
}

func (s *source) time() time.Time {
	t, zone := time.Unix(s.varint(), s.varint()), s.varint()
	if zone == 0 {
		return t.UTC()
	}
	if _, local := t.Zone(); int64(local) == zone>>1 {
		return t
	}
	return t.In(time.FixedZone("", int(zone>>1)))
}

// Read decodes a value into the zeroed memory at p. It keeps no reference to the encoded bytes.
func (n *Type) Read(from []byte, p unsafe.Pointer) error {
	s := source{rest: from}
	n.read(&s, p)
	return s.end()
}

func (n *Type) read(s *source, p unsafe.Pointer) {
	switch n.kind {
	case kindBool:
		*(*bool)(p) = s.take(1)[0] != 0
	case kindInt:
		i := s.varint()
		format.StoreInteger(p, n.size, uint64(i))
		if Signed(p, n.size) != i {
			s.fail(OutOfRange(i, n.typ))
		}
	case kindUint:
		u := s.uvarint()
		format.StoreInteger(p, n.size, u)
		if Unsigned(p, n.size) != u {
			s.fail(OutOfRange(u, n.typ))
		}
	case kindFloat32:
		*(*uint32)(p) = binary.LittleEndian.Uint32(s.take(4))
	case kindFloat64:
		*(*uint64)(p) = binary.LittleEndian.Uint64(s.take(8))
	case kindString:
		*(*string)(p) = string(s.take(s.uvarint()))
	case kindTime:
		*(*time.Time)(p) = s.time()
	case kindJSON, kindBinary:
		s.fail(n.unmarshal(s.take(s.uvarint()), p))
	case kindStruct:
		if len(n.fields) == 0 {
			s.take(1)
		}
		for i := range n.fields {
			n.fields[i].read(s, unsafe.Add(p, n.fields[i].offset))
			if s.err != nil {
				s.blame(n.fields[i].name)
				return
			}
		}
	default:
		s.depth++
		if n.kind == kindAny {
			n.readAny(s, p)
		} else if count := s.count(); count >= 0 {
			n.readList(s, p, count)
		}
		s.depth--
	}
}

func (n *Type) unmarshal(doc []byte, p unsafe.Pointer) error {
	v := reflect.NewAt(n.typ, p).Interface()
	if n.kind == kindBinary {
		return v.(encoding.BinaryUnmarshaler).UnmarshalBinary(bytes.Clone(doc))
	}
	return json.Unmarshal(bytes.Clone(doc), v)
}

func (n *Type) readList(s *source, p unsafe.Pointer, count int) {
	switch n.kind {
	case kindBytes:
		*(*[]byte)(p) = append([]byte{}, s.take(uint64(count))...)
		return
	case kindMap:
		m := reflect.MakeMapWithSize(n.typ, count)
		key, value := reflect.New(n.key.typ), reflect.New(n.elem.typ)
		for range count {
			key.Elem().SetZero()
			value.Elem().SetZero()
			n.key.read(s, key.UnsafePointer())
			n.elem.read(s, value.UnsafePointer())
			m.SetMapIndex(key.Elem(), value.Elem())
		}
		reflect.NewAt(n.typ, p).Elem().Set(m)
		return
	case kindPointer:
		value := reflect.New(n.elem.typ).UnsafePointer()
		*(*unsafe.Pointer)(p) = value
		p, count = value, 1
	case kindSlice:
		list := reflect.MakeSlice(n.typ, count, count)
		reflect.NewAt(n.typ, p).Elem().Set(list)
		p = list.UnsafePointer()
	case kindArray:
		count = n.length
	}
	for i := range count {
		n.elem.read(s, unsafe.Add(p, uintptr(i)*n.elem.size))
	}
}

func (n *Type) readAny(s *source, p unsafe.Pointer) {
	switch number := int(s.take(1)[0]); {
	case number == 0:
	case number-2 >= len(dynamic) || n.typ.NumMethod() > 0:
		s.fail(errMalformed)
	case number == 1:
		s.fail(new(format.Decoder).JSON(bytes.Clone(s.take(s.uvarint())), (*any)(p)))
	default:
		held := reflect.New(dynamic[number-2].typ)
		dynamic[number-2].read(s, held.UnsafePointer())
		*(*any)(p) = held.Elem().Interface()
	}
}
