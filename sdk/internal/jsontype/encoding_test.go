package jsontype

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func TestUnmarshal_ANumberKeepsItsDigits(t *testing.T) {
	for text, want := range map[string]any{
		"9007199254740992": 9007199254740992.0, "9007199254740993": json.Number("9007199254740993"), "-9007199254740993": json.Number("-9007199254740993"),
		"0.1": 0.1, "1": 1.0, "20.0": 20.0, "2e1": 20.0, "1E-7": 1e-7, "-0.50": -0.5, "0e5": 0.0, "0.000000000000000000": 0.0, "1e23": 1e23,
		"100000000000000000000000": 1e23, "123456789.123456789": 123456789.12345679e0, "3.14159265358979323846": json.Number("3.14159265358979323846"),
		"18446744073709551615": json.Number("18446744073709551615"), "1e400": json.Number("1e400"), "0.30000000000000004": 0.30000000000000004,
	} {
		if text == "123456789.123456789" {
			want = json.Number(text)
		}
		var got any
		if err := Unmarshal([]byte(text), &got); err != nil || got != want {
			t.Errorf("%s is %T %v, %v; want %T %v", text, got, got, err, want, want)
		}
	}
}

type withAny struct {
	ID     int64
	Any    any
	List   []any
	Map    map[string]struct{ X any }
	Number json.Number
	Raw    json.RawMessage
	Self   *withAny
	inner
	Left any `json:"-"`
}

type inner struct{ Deep map[string]any }

func TestUnmarshal_InterfacesAtAnyDepth(t *testing.T) {
	const doc = `{"ID":9007199254740993,"Any":{"id":9007199254740993,"n":[1,2.5,"9007199254740993 \" 1"]},"List":[1,9007199254740993],
		"Map":{"a":{"X":7},"b":{"X":9007199254740993}},"Number":12,"Raw":9007199254740993,"Self":{"Any":3},"Deep":{"x":4}}`
	long := json.Number("9007199254740993")
	want := withAny{
		ID: 9007199254740993, Any: map[string]any{"id": long, "n": []any{1.0, 2.5, `9007199254740993 " 1`}}, List: []any{1.0, long},
		Map: map[string]struct{ X any }{"a": {7.0}, "b": {long}}, Number: "12", Raw: json.RawMessage("9007199254740993"), Self: &withAny{Any: 3.0},
		inner: inner{map[string]any{"x": 4.0}},
	}
	var got withAny
	if err := Unmarshal([]byte(doc), &got); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(withAny{})); diff != "" {
		t.Error(diff)
	}

	// The caller's value may contain a cycle.
	round := &withAny{}
	round.Self, round.Any = round, round
	if err := Unmarshal([]byte(`{"List":[1,9007199254740993]}`), round); err != nil || round.List[0] != 1.0 || round.List[1] != long {
		t.Errorf("%v, %v", round.List, err)
	}
}

func TestUnmarshal_ErrorsAreThoseOfEncodingJSON(t *testing.T) {
	for _, doc := range []string{`{"List":[9007199254740993]`, `{"List":[9007199254740993]} 1`, `{"ID":"x","Any":9007199254740993}`, `9007199254740993`} {
		var got, want withAny
		err, as := Unmarshal([]byte(doc), &got), json.Unmarshal([]byte(doc), &want)
		if err == nil || as == nil || err.Error() != as.Error() {
			t.Errorf("%s: %v, want %v", doc, err, as)
		}
	}
}

func FuzzUnmarshal_IsEncodingJSON(f *testing.F) {
	seeds := testrun.FuzzSeeds(`{"a":[9007199254740993,1e400,"\\",0.10]}`, `{"a":[9007199254740993,-1.5e3,{"b":"1"}]}`)
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, doc []byte) {
		var got, want any
		if err := json.Unmarshal(doc, &want); err != nil {
			return
		}
		if err := Unmarshal(doc, &got); err != nil {
			t.Fatalf("%q: %v", doc, err)
		}
		text, err := json.Marshal(got)
		if err != nil {
			t.Fatal(err)
		}
		var again any
		if err := json.Unmarshal(text, &again); err != nil || !cmp.Equal(want, again) {
			t.Errorf("%q is %s", doc, text)
		}
	})
}

func BenchmarkUnmarshal(b *testing.B) {
	doc := []byte(`{"id":12345,"to":"somebody@example.org",` +
		`"items":[{"sku":"a-1","n":2,"price":19.95},{"sku":"b-2","n":1,"price":5}],"note":"leave it at the door"}`)
	type order struct {
		ID int
		To string
	}
	b.Run("struct", func(b *testing.B) {
		for b.Loop() {
			_ = Unmarshal(doc, new(order))
		}
	})
	b.Run("struct/encoding", func(b *testing.B) {
		for b.Loop() {
			_ = json.Unmarshal(doc, new(order))
		}
	})
	b.Run("any", func(b *testing.B) {
		for b.Loop() {
			_ = Unmarshal(doc, new(any))
		}
	})
	b.Run("any/encoding", func(b *testing.B) {
		for b.Loop() {
			_ = json.Unmarshal(doc, new(any))
		}
	})
}

func TestEncoder_NilSliceIsEmptyList(t *testing.T) {
	for want, v := range map[string]any{
		"[]":         []int(nil),
		"[1]":        []int{1},
		"null":       []byte(nil),
		`{"*":null}`: map[string][]int{"*": nil},
	} {
		if got, err := Marshal(reflect.TypeOf(v), v); err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
	if got, err := Marshal(reflect.TypeFor[any](), []int(nil)); err != nil || string(got) != "null" {
		t.Errorf("a nil slice in an interface: got %s, %v, want null", got, err)
	}
}
