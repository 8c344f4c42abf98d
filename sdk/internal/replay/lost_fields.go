package replay

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// CheckFields makes a dry run report a stored document whose type seems to have renamed a field. It would
// decode without an error, and without that value. what names the document.
func (x *Execution) CheckFields(what string, doc []byte, t reflect.Type) {
	if x.dry == nil || t == nil {
		return
	}
	v, _ := parse(doc)
	if loss := renamedField(v, t); loss != "" {
		x.dry.Loss.CompareAndSwap(nil, &HeldError{x.reached.Load(), fmt.Errorf("the recorded %s %s", what, loss)})
	}
}

// CheckResult is CheckFields for a call that may have finished long before the function reads its result.
func (x *Execution) CheckResult(call *Entry, t reflect.Type) {
	if x.dry != nil && call.value != nil {
		x.CheckFields("result of "+call.name, call.value, t)
	}
}

// renamedField describes the first object in a decoded document that has a value for which its type has
// no field, and lacks a field of that type. Either alone is a removal or an addition, and harmless.
func renamedField(v any, t reflect.Type) (loss string) {
	if jsontype.DecodesItself(t) {
		return ""
	}
	object, _ := v.(map[string]any)
	items, _ := v.([]any)
	switch t.Kind() {
	case reflect.Pointer:
		return renamedField(v, t.Elem())
	case reflect.Struct:
		return renamedInStruct(object, t)
	case reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			items = append(items, object[key])
		}
	case reflect.Slice, reflect.Array:
	default:
		return ""
	}
	for _, item := range items {
		if loss = renamedField(item, t.Elem()); loss != "" {
			break
		}
	}
	return loss
}

func renamedInStruct(object map[string]any, t reflect.Type) string {
	unread := slices.Sorted(maps.Keys(object))
	var missing []string
	for _, field := range jsontype.Members(t) {
		at := slices.IndexFunc(unread, field.Matches)
		if at < 0 {
			missing = append(missing, field.Name)
			continue
		}
		if loss := renamedField(object[unread[at]], field.Type); loss != "" {
			return loss
		}
		unread = slices.Delete(unread, at, at+1)
	}
	lost := slices.IndexFunc(unread, func(key string) bool { return !dropZeros(object[key]) })
	if lost < 0 || len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("has a value for %.80q, which %v lacks, and none for %s: if the field was renamed, "+
		"keep its old name in a json tag", unread[lost], t, strings.Join(missing, ", "))
}
