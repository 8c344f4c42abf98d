package export

import (
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

type (
	Person  struct{ ID, Age int }
	Product struct{ ID, Price int }
	Labeled struct {
		Number int `json:"ID"`
	}
	Owner  struct{ *Person }
	Amount int
	Chain  struct {
		*Chain
		N int
	}
	private struct{ Open, closed int }
)

// pinnedTypes has a type for each rule in which the encodings differ.
func pinnedTypes() []reflect.Type {
	types := []reflect.Type{
		reflect.TypeFor[Owner](),
		reflect.TypeFor[Chain](),
		reflect.TypeFor[struct{ Owner }](),
		reflect.TypeFor[struct{ *Owner }](),
		reflect.TypeFor[struct{ Amount }](),
		reflect.TypeFor[struct{ private }](),
		reflect.TypeFor[struct{ *private }](),
		reflect.TypeFor[struct{ N, _ int }](),
		reflect.TypeOf(struct {
			private `json:"named"`
			Person  `json:"person"`
		}{closed: 1}),
		reflect.TypeFor[struct {
			Person
			Product
		}](),
		reflect.TypeFor[struct {
			Person
			Labeled
		}](),
		reflect.TypeFor[struct {
			Person
			Age string
		}](),
		reflect.TypeFor[struct {
			time.Time
			Title string
		}](),
		reflect.TypeFor[struct {
			sync.Mutex
			N int
			M int `fanfold:"shapeless"`
		}](),
	}
	tags := []string{"-", "-,", "a b", "a'b", "a\tb", "€", ",string", "n,omitempty", ",omitzero", ",embed"}
	for _, tag := range tags {
		for _, t := range []reflect.Type{reflect.TypeFor[int](), reflect.TypeFor[Person]()} {
			field := reflect.StructField{Name: "F", Type: t, Tag: reflect.StructTag("json:" + strconv.Quote(tag))}
			types = append(types, reflect.StructOf([]reflect.StructField{field}))
		}
	}
	return types
}

func describeFields(t reflect.Type) string {
	var b strings.Builder
	fmt.Fprintf(&b, "shape %s %s\n", jsontype.Shape(t), jsontype.Fingerprint(t, t))
	if schema, err := rowcodec.Compile(t); err == nil {
		fmt.Fprintf(&b, "\tvalue %s\n", schema)
	}
	if schema, err := rowcodec.CompileKey(t); err == nil {
		fmt.Fprintf(&b, "\tkey %s\n", schema)
	}
	row := reflect.StructOf([]reflect.StructField{
		{Name: "Key", Type: reflect.TypeFor[struct{}]()},
		{Name: "Value", Type: t},
	})
	for _, c := range RowColumns(row) {
		fmt.Fprintf(&b, "\twritten %q %v\n", c.Name, c.Index[1:])
	}
	for _, f := range format.Fields(t) {
		fmt.Fprintf(&b, "\tread %q %v optional=%v quoted=%v\n", f.Name, f.Index, f.Optional, f.Quoted)
	}
	for _, f := range format.OmittedFrom(t, format.Fields(t)) {
		fmt.Fprintf(&b, "\tomitted %q %s\n", f.Name, f.Path)
	}
	return b.String()
}

// Clusters store the fingerprints, tables the schemas, and exports the columns. A difference is a
// fault in the code, and no reason to change the file.
func TestFields_KeepTheirFingerprintsSchemasAndColumns(t *testing.T) {
	want, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for i, typ := range pinnedTypes() {
		fmt.Fprintf(&got, "%d: %s", i, describeFields(typ))
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Error(diff)
	}
}
