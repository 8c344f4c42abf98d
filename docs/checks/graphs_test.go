//go:build full

package checks_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestGraphs_ReferenceNamesEveryField(t *testing.T) {
	page := read(t, "reference/graphs.md")
	seen := map[reflect.Type]bool{}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || seen[typ] {
			return
		}
		seen[typ] = true
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if name == "" || name == "-" {
				continue
			}
			if !strings.Contains(page, "`"+name+"`") && !strings.Contains(page, `"`+name+`":`) {
				t.Errorf("docs/reference/graphs.md does not describe the field %q of %s", name, typ)
			}
			visit(field.Type)
		}
	}
	visit(reflect.TypeFor[dag.Graph]())
	if !seen[reflect.TypeFor[dag.Retry]()] {
		t.Error("the test did not reach the nested types of dag.Graph")
	}
}
