package parquet

import (
	"cmp"
	"database/sql"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"time"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

var (
	timeType     = reflect.TypeFor[time.Time]()
	durationType = reflect.TypeFor[time.Duration]()
	stringType   = reflect.TypeFor[string]()
	numberType   = reflect.TypeFor[json.Number]()
)

// naturalTypes are the types that a field of type any receives.
var naturalTypes = map[kind]reflect.Type{
	kindBool: reflect.TypeFor[bool](), kindInt: reflect.TypeFor[int64](), kindUint: reflect.TypeFor[uint64](),
	kindFloat: reflect.TypeFor[float64](), kindDecimal: numberType, kindBinary: reflect.TypeFor[[]byte](),
	kindString: stringType, kindJSON: stringType, kindUUID: stringType,
	kindDate: timeType, kindTimestamp: timeType,
	kindTime: durationType, kindDuration: durationType, kindInterval: durationType,
	kindList:   reflect.TypeFor[[]any](),
	kindStruct: reflect.TypeFor[map[string]any](), kindMap: reflect.TypeFor[map[string]any](),
}

// converter builds the conversions from a leaf column to Go types. Its methods return nil if there
// is no such conversion. Each function that they return consumes one value, and rejects the row if
// the value does not fit.
type converter struct {
	r   *reader
	n   *node
	c   *cursor
	tag tag
}

func (v converter) outOfRange(value, target any) {
	v.r.reject(v.n, fmt.Errorf("%.100s does not fit into %v", fmt.Sprint(value), target))
}

func (v converter) check(err error) {
	if err != nil {
		v.r.reject(v.n, err)
	}
}

func (v converter) textual() bool { return v.n.kind == kindString || v.n.kind == kindJSON }

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

func store[T any](read func() T) decoder {
	if read == nil {
		return nil
	}
	return func(to unsafe.Pointer) { *(*T)(to) = read() }
}

func (v converter) to(t reflect.Type) decoder {
	document := v.n.kind == kindJSON || (v.tag.JSON && (v.textual() || v.n.kind == kindBinary))
	unmarshalsText := implements[encoding.TextUnmarshaler](t)
	var decode decoder
	switch k := t.Kind(); {
	case document && k != reflect.String && !format.IsBytes(t):
		return v.unmarshal(t, v.c.string, jsonUnmarshaler(t, v.tag))
	case v.textual() && t == timeType:
		return store(v.parsedTimes())
	case v.textual() && unmarshalsText:
	case t == timeType:
		return store(v.times())
	case t == durationType:
		return store(v.durations())
	case k == reflect.String:
		return store(v.texts())
	case k == reflect.Bool:
		decode = store(v.bools())
	case isInteger(t):
		decode = v.toInteger(t)
	case k == reflect.Float64:
		decode = store(v.floats(64))
	case k == reflect.Float32:
		decode = v.toFloat32()
	case format.IsBytes(t):
		decode = v.toBytes(t)
	}
	switch {
	case decode != nil:
		return decode
	case unmarshalsText:
		return v.unmarshal(t, v.texts(), func(text []byte, to any) error {
			return to.(encoding.TextUnmarshaler).UnmarshalText(text)
		})
	case implements[sql.Scanner](t):
		return v.toScanner(t)
	}
	return nil
}

func (v converter) unmarshal(t reflect.Type, text func() string, unmarshal func([]byte, any) error) decoder {
	return func(to unsafe.Pointer) { v.check(unmarshal([]byte(text()), reflect.NewAt(t, to).Interface())) }
}

// jsonUnmarshaler returns json.Unmarshal for a column of JSON text, with a check for missing values.
func jsonUnmarshaler(t reflect.Type, tag tag) func([]byte, any) error {
	if t.Kind() == reflect.Interface { // it shows what is missing
		return json.Unmarshal
	}
	var documents format.Decoder
	return func(document []byte, to any) error {
		if tag.optional && string(document) == "null" {
			return nil
		}
		return cmp.Or(json.Unmarshal(document, to), documents.Lacks(document, t))
	}
}

// toScanner converts to a type that implements sql.Scanner, such as sql.NullInt64.
func (v converter) toScanner(t reflect.Type) decoder {
	natural := naturalTypes[v.n.kind]
	if natural == numberType {
		natural = stringType
	}
	if format.IsSQLNull(t) && t.Field(0).Type == timeType && v.textual() {
		natural = timeType
	}
	decode := v.to(natural)
	return func(to unsafe.Pointer) {
		value := reflect.New(natural)
		decode(value.UnsafePointer())
		v.check(reflect.NewAt(t, to).Interface().(sql.Scanner).Scan(value.Elem().Interface()))
	}
}

func (v converter) toInteger(t reflect.Type) decoder {
	unsigned := t.Kind() >= reflect.Uint
	if t.Size() == 8 && ((v.n.kind == kindInt && !unsigned) || (v.n.kind == kindUint && unsigned)) {
		c := v.c
		if unsigned {
			return func(to unsafe.Pointer) { *(*uint64)(to) = c.uint() }
		}
		return func(to unsafe.Pointer) { *(*int64)(to) = c.int() }
	}
	read, size := v.integers(t), t.Size()
	if read == nil {
		return nil
	}
	highest, lowest := uint64(math.MaxUint64)>>(64-t.Bits()), uint64(0)
	if !unsigned {
		highest >>= 1
		lowest = highest + 1
	}
	return func(to unsafe.Pointer) {
		i := read()
		bits, limit := i.magnitude, highest
		if i.negative {
			bits, limit = -bits, lowest
		}
		switch {
		case i.magnitude > limit:
			v.outOfRange(i, t)
		case size == 1:
			*(*uint8)(to) = uint8(bits)
		case size == 2:
			*(*uint16)(to) = uint16(bits)
		case size == 4:
			*(*uint32)(to) = uint32(bits)
		default:
			*(*uint64)(to) = bits
		}
	}
}

func (v converter) toFloat32() decoder {
	read := v.floats(32)
	if read == nil {
		return nil
	}
	return func(to unsafe.Pointer) {
		f := read()
		if math.IsInf(float64(float32(f)), 0) && !math.IsInf(f, 0) {
			v.outOfRange(f, "float32")
		}
		*(*float32)(to) = float32(f)
	}
}

func (v converter) toBytes(t reflect.Type) decoder {
	raw := v.n.kind == kindInterval || (v.n.kind == kindDecimal && v.tag.Decimal && v.n.storedAsBytes())
	if !raw && !v.textual() && v.n.kind != kindBinary && v.n.kind != kindUUID {
		return nil
	}
	if t.Kind() == reflect.Slice {
		return func(to unsafe.Pointer) { *(*[]byte)(to) = []byte(v.c.string()) }
	}
	return func(to unsafe.Pointer) {
		b := v.c.string()
		if len(b) != t.Len() {
			v.outOfRange(fmt.Sprintf("a value of %d bytes", len(b)), t)
		}
		copy(unsafe.Slice((*byte)(to), t.Len()), b)
	}
}
