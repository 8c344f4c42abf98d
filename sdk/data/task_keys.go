package data

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
)

// describeKey names a key in a message.
func describeKey(key any) string { return fmt.Sprintf("key %.100q", keyText(key)) }

// keyText is like fmt.Sprint, but prints the values of pointers instead of their addresses.
func keyText(key any) string {
	const maxDepth = 16 // a field that is not stored may form a cycle
	return valueText(reflect.ValueOf(key), maxDepth)
}

func valueText(v reflect.Value, depth int) string {
	switch {
	case !v.IsValid():
		return "<nil>"
	case depth == 0, printsItself(v):
		return fmt.Sprint(v)
	}
	var parts []string
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return valueText(v.Elem(), depth-1)
	case reflect.Struct:
		for _, field := range v.Fields() {
			parts = append(parts, valueText(field, depth-1))
		}
		return "{" + strings.Join(parts, " ") + "}"
	case reflect.Array:
		for i := range v.Len() {
			parts = append(parts, valueText(v.Index(i), depth-1))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprint(v)
}

// printsItself reports whether package fmt calls a method of the value, as for a time or a *big.Int.
func printsItself(v reflect.Value) bool {
	if !v.CanInterface() {
		return false
	}
	switch v.Interface().(type) {
	case fmt.Formatter, fmt.Stringer, error:
		return true
	}
	return false
}

// describeStoredKey is describeKey for an encoded key. It returns "" for nil, for NoKey, and for a
// key that cannot be decoded.
func describeStoredKey(keys *codec.Codec, stored []byte) string {
	key := reflect.New(keys.Type)
	if stored == nil || codec.IsNoKey(keys.Type) || keys.Read(stored, key.UnsafePointer()) != nil {
		return ""
	}
	return describeKey(key.Elem().Interface())
}

// largestKey is the key of a partition with the most records, which the warning of skew names.
type largestKey struct {
	key     any
	records int
}

// describe returns the mapreduce.Task.Input of a reduce task, or "" if it has called no reducer.
func (l largestKey) describe() string {
	switch l.records {
	case 0:
		return ""
	case 1:
		return describeKey(l.key) + " (1 record)"
	}
	return fmt.Sprintf("%s (%d records)", describeKey(l.key), l.records)
}
