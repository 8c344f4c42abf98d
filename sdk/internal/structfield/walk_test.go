package structfield

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
)

var tags = []string{"", "", "", "", "", "A", "B", "a", "-", "-,", ",omitempty", "B,omitzero", "a b", "€"}

// randomStruct draws from few names, so that they collide. No type occurs twice, because
// encoding/json overlooks conflicts below a struct that is embedded twice at one depth.
func randomStruct(r *rand.Rand, depth int) reflect.Type {
	fields := []reflect.StructField{{Name: fmt.Sprint("x", r.Int()), PkgPath: "p", Type: reflect.TypeFor[int]()}}
	for _, i := range r.Perm(4)[:1+r.IntN(4)] {
		f := reflect.StructField{Name: "ABCD"[i : i+1], Type: reflect.TypeFor[int]()}
		tag := tags[r.IntN(len(tags))]
		if depth > 0 && r.IntN(2) == 0 {
			f.Type = randomStruct(r, depth-1)
			f.Anonymous = r.IntN(4) > 0
			if r.IntN(2) == 0 {
				f.Type = reflect.PointerTo(f.Type)
			}
			tag = []string{"", "", "", "A", "-", ",embed"}[r.IntN(6)]
		}
		f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", tag))
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

func fill(r *rand.Rand, v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.CanInt():
		v.SetInt(1 + r.Int64N(1<<30))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(r, v.Elem())
	default:
		for _, field := range v.Fields() {
			fill(r, field)
		}
	}
}

// encode writes JSON by the model alone.
func encode(v reflect.Value) string {
	if v = reflect.Indirect(v); v.CanInt() {
		return fmt.Sprint(v.Int())
	}
	var members []string
	for _, f := range JSON.Select(v.Type(), Visible) {
		members = append(members, fmt.Sprintf("%q:%s", f.EncodedName(), encode(v.FieldByIndex(f.Index))))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func TestWalk_AgreesWithEncodingJSON(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		v := reflect.New(randomStruct(r, 3)).Elem()
		fill(r, v)
		want, err := json.Marshal(v.Interface())
		if got := encode(v); got != string(want) {
			t.Fatalf("seed %d: %v\n got %s\nwant %s (%v)", seed, v.Type(), got, want, err)
		}
		for _, f := range JSON.Walk(v.Type()) {
			if _, err := reflect.Zero(v.Type()).FieldByIndexErr(f.Index); f.BehindPointer != (err != nil) {
				t.Fatalf("seed %d: BehindPointer is %v for %v of %v", seed, f.BehindPointer, f.Index, v.Type())
			}
		}
	}
}

// Package reflect can make neither recursive types nor unexported embedded ones.
func TestWalk_ListsEveryFieldWithItsStatus(t *testing.T) {
	type inner struct{ A, B, c int }
	type named struct{ D int }
	type Outer struct {
		*Outer
		*inner
		named `json:"n"`
		A     int
		E     int `json:"-"`
	}
	v := Outer{inner: &inner{A: 1, B: 2, c: 3}, D: 4, A: 5}
	var got []Status
	for _, f := range JSON.Walk(reflect.TypeOf(v)) {
		got = append(got, f.Status)
	}
	want := []Status{Flattened, Flattened, Hidden, Visible, Unexported, Visible, Visible, Skipped}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	doc, err := json.Marshal(v)
	if got := encode(reflect.ValueOf(v)); got != string(doc) {
		t.Errorf("got %s, want %s (%v)", got, doc, err)
	}
}
