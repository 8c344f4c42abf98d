package fieldcompat

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// CheckNoneLost returns an error if doc has a nonzero member for which t has no field. Decoding
// would drop such a member silently.
func CheckNoneLost(doc []byte, t reflect.Type) error {
	v, err := parse(doc)
	if err != nil {
		return err
	}
	return checkValue(v, t)
}

func checkValue(v any, t reflect.Type) error {
	if isZero(v) || jsontype.DecodesItself(t) {
		return nil
	}
	object, _ := v.(map[string]any)
	items, _ := v.([]any)
	switch t.Kind() {
	case reflect.Pointer:
		return checkValue(v, t.Elem())
	case reflect.Struct:
		return checkStruct(object, t)
	case reflect.Map:
		items = slices.Collect(maps.Values(object))
	case reflect.Slice, reflect.Array:
	default:
		return nil
	}
	for _, item := range items {
		if err := checkValue(item, t.Elem()); err != nil {
			return err
		}
	}
	return nil
}

func checkStruct(object map[string]any, t reflect.Type) error {
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if field, ok := jsontype.FieldFor(t, name); ok {
			if err := checkValue(object[name], field.Type); err != nil {
				return err
			}
		} else if !isZero(object[name]) {
			return fmt.Errorf("it has a value for %.80q, and %v has no such field", name, t)
		}
	}
	return nil
}

// zeroTime is how encoding/json writes the zero time.Time.
const zeroTime = "0001-01-01T00:00:00Z"

// isZero reports whether a decoded value holds no data. An object with any member does, because it
// may be a set.
func isZero(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return len(v) == 0
	case []any:
		return len(v) == 0
	}
	return v == nil || v == false || v == "" || v == zeroTime || v == json.Number("0")
}
