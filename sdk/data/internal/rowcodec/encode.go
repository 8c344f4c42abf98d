package rowcodec

import (
	"bytes"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Integers are varints, and floats are little-endian. A string has its length in front. A slice,
// map or pointer begins with 0 for nil, and otherwise with its length plus one. Every value takes
// at least one byte, so a damaged length cannot cause a large allocation.

// maxDepth limits nesting, so that encoding a cyclic value fails instead of recursing forever.
const maxDepth = 10_000

// Append encodes the value at p.
func (n *Type) Append(to []byte, p unsafe.Pointer) ([]byte, error) { return n.append(to, p, 0) }

func appendSized[T string | []byte](to []byte, text T) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}

func (n *Type) append(to []byte, p unsafe.Pointer, depth int) (_ []byte, err error) {
	switch n.kind {
	case kindBool:
		return append(to, *(*byte)(p)), nil
	case kindInt:
		return binary.AppendVarint(to, Signed(p, n.size)), nil
	case kindUint:
		return binary.AppendUvarint(to, Unsigned(p, n.size)), nil
	case kindFloat32:
		return binary.LittleEndian.AppendUint32(to, *(*uint32)(p)), nil
	case kindFloat64:
		return binary.LittleEndian.AppendUint64(to, *(*uint64)(p)), nil
	case kindString:
		return appendSized(to, *(*string)(p)), nil
	case kindTime:
		t, zone := *(*time.Time)(p), int64(0)
		if _, offset := t.Zone(); t.Location() != time.UTC {
			zone = int64(offset)<<1 | 1
		}
		return binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(to, t.Unix()), int64(t.Nanosecond())), zone), nil
	case kindStruct:
		if len(n.fields) == 0 {
			return append(to, 0), nil
		}
		for i := 0; i < len(n.fields) && err == nil; i++ {
			to, err = n.fields[i].append(to, unsafe.Add(p, n.fields[i].offset), depth)
		}
		return to, err
	}
	if depth > maxDepth {
		return to, errors.New("the value contains itself, or is nested too deeply")
	}
	return n.appendIndirect(to, p, depth+1)
}

func (n *Type) appendIndirect(to []byte, p unsafe.Pointer, depth int) (_ []byte, err error) {
	count := n.length
	switch n.kind {
	case kindJSON, kindBinary:
		doc, err := n.marshal(p)
		return appendSized(to, doc), err
	case kindAny:
		return n.appendAny(to, p, depth)
	case kindMap:
		return n.appendMap(to, reflect.NewAt(n.typ, p).Elem(), depth)
	case kindPointer:
		p, count = *(*unsafe.Pointer)(p), 1
	case kindSlice, kindBytes:
		list := *(*[]byte)(p) // all slices have this header
		p, count = unsafe.Pointer(unsafe.SliceData(list)), len(list)
	}
	if p == nil {
		return append(to, 0), nil
	}
	to = binary.AppendUvarint(to, uint64(count)+1)
	if n.kind == kindBytes {
		return append(to, unsafe.Slice((*byte)(p), count)...), nil
	}
	for i := 0; i < count && err == nil; i++ {
		to, err = n.elem.append(to, unsafe.Add(p, uintptr(i)*n.elem.size), depth)
	}
	return to, err
}

func (n *Type) marshal(p unsafe.Pointer) ([]byte, error) {
	v := reflect.NewAt(n.typ, p).Interface()
	if n.kind == kindBinary {
		return v.(encoding.BinaryMarshaler).MarshalBinary()
	}
	return jsontype.Encode(v)
}

// appendMap sorts the entries, so that equal maps have equal bytes.
func (n *Type) appendMap(to []byte, m reflect.Value, depth int) ([]byte, error) {
	if m.IsNil() {
		return append(to, 0), nil
	}
	entries := make([][]byte, 0, m.Len())
	key, value := reflect.New(n.key.typ), reflect.New(n.elem.typ)
	for at := m.MapRange(); at.Next(); {
		key.Elem().SetIterKey(at)
		value.Elem().SetIterValue(at)
		entry, err := n.key.append(make([]byte, 0, 32), key.UnsafePointer(), depth)
		if err == nil {
			entry, err = n.elem.append(entry, value.UnsafePointer(), depth)
		}
		if err != nil {
			return to, err
		}
		entries = append(entries, entry)
	}
	slices.SortFunc(entries, bytes.Compare)
	to = binary.AppendUvarint(to, uint64(len(entries))+1)
	for _, entry := range entries {
		to = append(to, entry...)
	}
	return to, nil
}

// dynamic lists the types that survive a round trip through an interface value. The type at index i
// is stored with the tag i+2. Tag 0 is nil, and tag 1 is any other type, as JSON. The list is
// append-only.
var dynamic []*Type

// jsonTypes is how many types at the start of dynamic are those of decoded JSON.
const jsonTypes = 5

func init() {
	for _, v := range []any{
		"", 0.0, false, map[string]any{}, []any{}, json.Number(""), 0, int64(0), int32(0), int16(0), int8(0),
		uint(0), uint64(0), uint32(0), uint16(0), uint8(0), float32(0), []byte{}, []string{}, time.Time{},
	} {
		n, _ := Compile(reflect.TypeOf(v))
		dynamic = append(dynamic, n)
	}
}

// KeepsTypes reports whether the content of an interface, which has no cycle, decodes to the
// same types.
func KeepsTypes(v any) bool {
	switch v := v.(type) {
	case nil:
		return true
	case []any:
		return !slices.ContainsFunc(v, func(element any) bool { return !KeepsTypes(element) })
	case map[string]any:
		for _, member := range v {
			if !KeepsTypes(member) {
				return false
			}
		}
	}
	return dynamicIndex(reflect.TypeOf(v)) >= 0
}

func dynamicIndex(t reflect.Type) int {
	return slices.IndexFunc(dynamic, func(d *Type) bool { return d.typ == t })
}

func (n *Type) appendAny(to []byte, p unsafe.Pointer, depth int) ([]byte, error) {
	v := reflect.NewAt(n.typ, p).Elem()
	if v.IsNil() {
		return append(to, 0), nil
	}
	if n.typ.NumMethod() > 0 {
		return to, fmt.Errorf("a value in the interface %v cannot be read back: use a concrete type", n.typ)
	}
	v = v.Elem()
	if i := dynamicIndex(v.Type()); i >= 0 {
		held := reflect.New(v.Type())
		held.Elem().Set(v)
		return dynamic[i].append(append(to, byte(i+2)), held.UnsafePointer(), depth)
	}
	doc, err := jsontype.Encode(v.Interface())
	if err == nil && string(doc) == "{}" {
		// An empty object may mean that the type has only unexported fields, which Compile rejects.
		_, err = Compile(v.Type())
	}
	return appendSized(append(to, 1), doc), err
}

// Signed loads an integer of the given size.
func Signed(p unsafe.Pointer, size uintptr) int64 {
	shift := 64 - 8*size
	return int64(Unsigned(p, size)<<shift) >> shift
}

// Unsigned loads an integer of the given size.
func Unsigned(p unsafe.Pointer, size uintptr) uint64 {
	switch size {
	case 1:
		return uint64(*(*uint8)(p))
	case 2:
		return uint64(*(*uint16)(p))
	case 4:
		return uint64(*(*uint32)(p))
	}
	return *(*uint64)(p)
}
