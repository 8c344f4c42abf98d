package lossy

import (
	"encoding"
	"encoding/json"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Unexported lists the unexported fields that values of t lose in JSON, as Type.field. It leaves
// out those that are evidently not data: fields with the tag json:"-", locks, functions, channels,
// and the state of protobuf messages.
func Unexported(t reflect.Type) (fields []string) {
	seen := map[reflect.Type]bool{}
	var visit func(t reflect.Type)
	visit = func(t reflect.Type) {
		if seen[t] || has[json.Marshaler](t) || has[encoding.TextMarshaler](t) || isLock(t) {
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(t.Elem())
		case reflect.Struct:
			for f := range t.Fields() {
				switch {
				case structfield.IsSkipped(f) || f.Name == "_":
				case f.IsExported() || embedded(f) != nil:
					visit(f.Type)
				case HoldsData(t, f):
					fields = append(fields, t.String()+"."+f.Name)
				}
			}
		}
	}
	visit(t)
	return fields
}

// HoldsData reports whether a field of a struct may hold data, by the rules of [Unexported].
func HoldsData(owner reflect.Type, f reflect.StructField) bool {
	return !structfield.IsSkipped(f) && f.Name != "_" && isData(f.Type) && (f.IsExported() || !isMessage(owner))
}

func isData(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Size() > 0 && t.Kind() != reflect.Func && t.Kind() != reflect.Chan && !isLock(t)
}

func isLock(t reflect.Type) bool { return t.PkgPath() == "sync" }

func isMessage(t reflect.Type) bool {
	return strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/")
}
