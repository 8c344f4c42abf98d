//go:build full

package api

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The calls and their fields come from the service descriptor, so new ones are covered. By default
// each list is tried in one call, and one text in each call.
func TestRequestCost_OfEveryCall(t *testing.T) {
	full := *everyField
	m := newCostMeter(t)
	methods := apiv1.File_v1_fanfold_proto.Services().ByName("Fanfold").Methods()
	tried := map[protoreflect.FullName]bool{}
	for i := range methods.Len() {
		rpc, texts := methods.Get(i), 0
		for _, p := range fieldPaths(rpc.Input(), nil) {
			f := p.last()
			name := string(f.FullName())
			if (f.IsList() || f.IsMap()) && (full || !tried[f.FullName()] || len(p) == 1) {
				tried[f.FullName()] = true
				limit := reqlimit.FieldLimit(f)
				for _, response := range m.call(rpc, "too many "+name, p.withElements(limit+1), 0) {
					if !strings.Contains(response, "values for the field "+string(f.Name())) {
						t.Errorf("%s with too many %s: %.200q", rpc.Name(), name, response)
					}
				}
				if full {
					m.call(rpc, "the most "+name, p.withElements(limit), costOfLists)
				}
			}
			if text := f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind; text && full {
				m.call(rpc, "a long "+name, p.withText(1<<20-8), 0)
			} else if text && texts == 0 {
				m.call(rpc, "a long "+name, p.withText(128<<10), 0)
				texts++
			}
		}
	}
}
