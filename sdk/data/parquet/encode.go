package parquet

import (
	"cmp"
	"encoding"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// compile returns the schema and encoder of a type. A type that can be nil becomes an optional
// node.
func (w *writer) compile(t reflect.Type, tag tag) (parquet.Node, encoder, error) {
	first := len(w.columns)
	n, encode, err := w.compilePresent(t, tag)
	if err != nil || (!format.IsNilable(t) && !format.IsSQLNull(t)) {
		return n, encode, err
	}
	absent := w.absent(first)
	return parquet.Optional(n), func(v reflect.Value, at levels) error {
		if isNull(v) {
			absent(at)
			return nil
		}
		at.def++
		return encode(v, at)
	}, nil
}

func isNull(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer:
		inner := v.Type().Elem()
		isNullable := inner.Kind() == reflect.Pointer || format.IsSQLNull(inner)
		return v.IsNil() || (isNullable && isNull(v.Elem()))
	case reflect.Struct:
		return !format.Present(v).IsValid()
	}
	return v.IsNil()
}

func (w *writer) compilePresent(t reflect.Type, tag tag) (parquet.Node, encoder, error) {
	if slices.Contains(w.parents, t) {
		return nil, nil, fmt.Errorf("the recursive type %v cannot be written to Parquet", t)
	}
	w.parents = append(w.parents, t)
	defer func() { w.parents = w.parents[:len(w.parents)-1] }()
	if t.Kind() == reflect.Pointer {
		n, encode, err := w.compilePresent(t.Elem(), tag)
		return n, func(v reflect.Value, at levels) error { return encode(v.Elem(), at) }, err
	}
	if format.IsSQLNull(t) {
		n, encode, err := w.compilePresent(t.Field(0).Type, tag)
		return n, func(v reflect.Value, at levels) error { return encode(v.Field(0), at) }, err
	}
	if n, valueOf := leafOf(t, tag); n != nil {
		column := len(w.columns)
		w.columns = append(w.columns, nil)
		return n, func(v reflect.Value, at levels) error {
			value, err := valueOf(v)
			w.add(column, value, at)
			return err
		}, nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return w.compileFields(fieldsOf(t))
	case reflect.Slice, reflect.Array:
		first := len(w.columns)
		n, encode, err := w.compile(t.Elem(), tag)
		if err != nil {
			return nil, nil, err
		}
		absent := w.absent(first)
		return parquet.List(n), func(v reflect.Value, at levels) error {
			return repeat(v.Len(), at, absent, func(i int, at levels) error { return encode(v.Index(i), at) })
		}, nil
	case reflect.Map:
		return w.compileMap(t)
	}
	return nil, nil, fmt.Errorf("%v cannot be written to Parquet", t)
}

// repeat writes the n elements of a list or map.
func repeat(n int, at levels, absent func(levels), element func(int, levels) error) error {
	if n == 0 {
		absent(at)
	}
	at.def++
	at.depth++
	for i := range n {
		if err := element(i, at); err != nil {
			return err
		}
		at.rep = at.depth
	}
	return nil
}

func (w *writer) compileMap(t reflect.Type) (parquet.Node, encoder, error) {
	first := len(w.columns)
	key, encodeKey, errKey := w.compile(t.Key(), noTag)
	value, encodeValue, err := w.compile(t.Elem(), noTag)
	if err = cmp.Or(errKey, err); err != nil {
		return nil, nil, err
	} else if key.Optional() {
		return nil, nil, fmt.Errorf("%v cannot be written to Parquet, whose keys cannot be null", t)
	}
	absent := w.absent(first)
	return parquet.Map(key, value), func(v reflect.Value, at levels) error {
		type entry struct {
			order      string
			key, value reflect.Value
		}
		entries := make([]entry, 0, v.Len())
		for key, value := range v.Seq2() {
			entries = append(entries, entry{fmt.Sprint(key), key, value})
		}
		// Sort the entries, so that a retried task writes the same file.
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.order, b.order) })
		return repeat(len(entries), at, absent, func(i int, at levels) error {
			return cmp.Or(encodeKey(entries[i].key, at), encodeValue(entries[i].value, at))
		})
	}, nil
}

type valueFunc func(reflect.Value) (parquet.Value, error)

// leafOf returns the column type and value conversion for a scalar Go type, or nil for other types.
func leafOf(t reflect.Type, tag tag) (parquet.Node, valueFunc) {
	plain := func(of func(reflect.Value) parquet.Value) valueFunc {
		return func(v reflect.Value) (parquet.Value, error) { return of(v), nil }
	}
	switch k := t.Kind(); {
	case t == timeType:
		return timestampLeaf(cmp.Or(tag.Unit, time.Microsecond))
	case implements[encoding.TextMarshaler](t):
		return parquet.String(), func(v reflect.Value) (parquet.Value, error) {
			text, err := pointerTo(v).(encoding.TextMarshaler).MarshalText()
			value, invalid := stringValue(string(text))
			return value, cmp.Or(err, invalid)
		}
	case k == reflect.Interface, implements[json.Marshaler](t):
		return parquet.JSON(), func(v reflect.Value) (parquet.Value, error) {
			document, err := json.Marshal(pointerTo(v))
			return parquet.ByteArrayValue(document), err
		}
	case k == reflect.Bool:
		return parquet.Leaf(parquet.BooleanType), plain(func(v reflect.Value) parquet.Value { return parquet.BooleanValue(v.Bool()) })
	case isInteger(t) && tag.Scaled(), k == reflect.Int64 && tag.Decimal:
		return decimalLeaf(tag.Scale)
	case reflect.Int <= k && k <= reflect.Int64 && t.Bits() < 64:
		return parquet.Int(t.Bits()), plain(func(v reflect.Value) parquet.Value { return parquet.Int32Value(int32(v.Int())) })
	case reflect.Int <= k && k <= reflect.Int64:
		return parquet.Int(64), plain(func(v reflect.Value) parquet.Value { return parquet.Int64Value(v.Int()) })
	case reflect.Uint <= k && k <= reflect.Uintptr && t.Bits() < 64:
		return parquet.Uint(t.Bits()), plain(func(v reflect.Value) parquet.Value { return parquet.Int32Value(int32(v.Uint())) })
	case reflect.Uint <= k && k <= reflect.Uintptr:
		return parquet.Uint(64), plain(func(v reflect.Value) parquet.Value { return parquet.Int64Value(int64(v.Uint())) })
	case k == reflect.Float32:
		return parquet.Leaf(parquet.FloatType), plain(func(v reflect.Value) parquet.Value { return parquet.FloatValue(float32(v.Float())) })
	case k == reflect.Float64:
		return parquet.Leaf(parquet.DoubleType), plain(func(v reflect.Value) parquet.Value { return parquet.DoubleValue(v.Float()) })
	case k == reflect.String:
		return parquet.String(), func(v reflect.Value) (parquet.Value, error) { return stringValue(v.String()) }
	case format.IsBytes(t):
		return parquet.Leaf(parquet.ByteArrayType), plain(func(v reflect.Value) parquet.Value {
			return parquet.ByteArrayValue(slices.Clone(reflect.ValueOf(pointerTo(v)).Elem().Bytes()))
		})
	}
	return nil, nil
}

// decimalLeaf writes integers that count units of 10^-scale.
func decimalLeaf(scale int) (parquet.Node, valueFunc) {
	const narrow, wide = 18, 38 // the digits of 8 and of 16 bytes
	unscaled := func(v reflect.Value) (i integer, bits uint64) {
		if v.CanUint() {
			return integer{magnitude: v.Uint()}, v.Uint()
		}
		return signed(v.Int()), uint64(v.Int())
	}
	if scale <= narrow {
		return parquet.Decimal(scale, narrow, parquet.Int64Type), func(v reflect.Value) (_ parquet.Value, err error) {
			i, bits := unscaled(v)
			if i.magnitude >= 1e18 {
				err = fmt.Errorf("%v has more than the 18 digits of the decimal", i)
			}
			return parquet.Int64Value(int64(bits)), err
		}
	}
	column := parquet.Decimal(min(scale, wide), wide, parquet.FixedLenByteArrayType(16))
	return column, func(v reflect.Value) (_ parquet.Value, err error) {
		if scale > wide {
			err = fmt.Errorf("a decimal with a scale above %d cannot be written", wide)
		}
		i, bits := unscaled(v)
		var sign uint64
		if i.negative {
			sign = ^sign
		}
		high := binary.BigEndian.AppendUint64(nil, sign)
		return parquet.FixedLenByteArrayValue(binary.BigEndian.AppendUint64(high, bits)), err
	}
}

func pointerTo(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	p := reflect.New(v.Type())
	p.Elem().Set(v)
	return p.Interface()
}

// stringValue converts s. It rejects invalid UTF-8, which would make other readers reject the whole
// file.
func stringValue(s string) (_ parquet.Value, err error) {
	if !utf8.ValidString(s) {
		err = errors.New("a Parquet string must be valid UTF-8: use []byte for other data")
	}
	return parquet.ByteArrayValue([]byte(s)), err
}

func timestampLeaf(unit time.Duration) (parquet.Node, valueFunc) {
	units := map[time.Duration]parquet.TimeUnit{
		time.Millisecond: parquet.Millisecond, time.Microsecond: parquet.Microsecond, 1: parquet.Nanosecond,
	}
	perSecond := int64(time.Second / unit)
	return parquet.Timestamp(units[unit]), func(v reflect.Value) (_ parquet.Value, err error) {
		t := *pointerTo(v).(*time.Time)
		ticks := t.Unix()*perSecond + int64(t.Nanosecond())/int64(unit)
		if !time.Unix(ticks/perSecond, ticks%perSecond*int64(unit)).Equal(t.Truncate(unit)) {
			err = fmt.Errorf("%v does not fit into a timestamp with a unit of %v", t, unit)
		}
		return parquet.Int64Value(ticks), err
	}
}
