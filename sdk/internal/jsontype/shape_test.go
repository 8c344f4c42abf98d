package jsontype

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

type node struct {
	Value int
	Next  *node
}

type knot struct {
	Value int
	Next  *knot
}

type base struct {
	ID   string
	Name string
}

type embedding struct {
	base
	Name  string `json:"name"`
	Size  int64  `json:",string"`
	Skip  func() `json:"-"`
	inner int
}

type pair[A, B any] struct {
	First  A `json:"first"`
	Second B `json:"second"`
}

type color int

func (c color) MarshalText() ([]byte, error) { return []byte("red"), nil }

func TestShapeOf(t *testing.T) {
	cases := []struct {
		value any
		want  string
	}{
		{int8(0), "int"},
		{uint64(0), "int"},
		{float32(0), "float"},
		{[]byte{}, "bytes"},
		{[3]byte{}, "[int]"},
		{[][]string{}, "[[string]]"},
		{map[string]int{}, "{*:int}"},
		{map[int]*bool{}, "{*:bool}"},
		{time.Time{}, "time"},
		{json.RawMessage{}, "any"},
		{color(0), "string"},
		{struct{}{}, "{}"},
		{node{}, `{"Next":^1,"Value":int}`},
		{[]node{}, `[{"Next":^1,"Value":int}]`},
		{embedding{inner: 1}, `{"ID":string,"Name":string,"Size":string,"name":string}`},
		{pair[int, []string]{}, `{"first":int,"second":[string]}`},
	}
	for _, c := range cases {
		if got := Shape(reflect.TypeOf(c.value)); got != c.want {
			t.Errorf("shape of %T: got %s, want %s", c.value, got, c.want)
		}
	}
}

func TestFingerprint_RenamedTypeKeepsIt(t *testing.T) {
	a := Fingerprint(reflect.TypeFor[node](), reflect.TypeFor[[]node]())
	b := Fingerprint(reflect.TypeFor[*knot](), reflect.TypeFor[[]*knot]())
	if a != b || len(a) != 16 {
		t.Errorf("fingerprints %q and %q", a, b)
	}
	if c := Fingerprint(reflect.TypeFor[node](), reflect.TypeFor[node]()); c == a {
		t.Errorf("another output has the same fingerprint %q", c)
	}
	if c := Fingerprint(reflect.TypeFor[any](), reflect.TypeFor[json.RawMessage]()); c != "" {
		t.Errorf("raw JSON has fingerprint %q", c)
	}
}

// TestFingerprint_Golden pins what is stored in graphs: another value here makes workers refuse the jobs
// of programs that were built before.
func TestFingerprint_Golden(t *testing.T) {
	got := Fingerprint(reflect.TypeFor[embedding](), reflect.TypeFor[map[string][]float64]())
	if want := "bcd51ea2b997a34e"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
