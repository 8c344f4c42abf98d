package jsontype

import (
	"reflect"

	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// hasNewerMethod reports whether t or *t has an encoding method that Go 1.26 would ignore. The
// interfaces do not exist with GOEXPERIMENT=nojsonv2. json.Number has gained such methods, but is
// encoded as before.
func hasNewerMethod(t reflect.Type, decoding bool) bool {
	if !structfield.RewrittenJSON || t.Kind() == reflect.Interface {
		return false
	}
	if t == jsonNumberType || t == reflect.PointerTo(jsonNumberType) {
		return false
	}
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	// The names are constants, or the linker would keep every method of the program.
	if decoding {
		_, ok := t.MethodByName("UnmarshalJSONFrom")
		return ok
	}
	_, marshals := t.MethodByName("MarshalJSONTo")
	_, appends := t.MethodByName("AppendText")
	return marshals || appends
}
