package fieldcompat

import (
	"encoding/json"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"time"
)

type entry struct {
	Account string
	Cents   int
}

type optional struct{ Active *bool }

func sum(t *testing.T, v any) string {
	t.Helper()
	s, err := Sum(v)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The expected value is the start of what sha256sum prints for:
//
//	{"At":"2026-01-02T03:04:05Z","Entries":[{"Cents":-5}],"Set":{"7":false},"raw":"AQI="}
func TestSum_IsPinned(t *testing.T) {
	got := sum(t, struct {
		Set     map[int]bool
		Entries []entry
		At      time.Time
		Bytes   []byte `json:"raw"`
		Unset   string
	}{
		Set:     map[int]bool{7: false},
		Entries: []entry{{Cents: -5}},
		At:      time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		Bytes:   []byte{1, 2},
	})
	if want := "8f8261e26e1660fbd219de8f5036260f"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSum_DiffersOnlyForOtherData(t *testing.T) {
	type extended struct {
		Cents   int
		At      time.Time
		Rate    big.Int
		Inner   entry
		Account string
	}
	type tagged struct {
		entry `json:"e"`
	}
	type embedding struct{ *entry }
	type set = map[string]struct{}
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		name string
		a, b any
		same bool
	}{
		{name: "added and moved fields", a: entry{"a", 1}, b: extended{Account: "a", Cents: 1}, same: true},
		{name: "added fields in a list", a: []entry{{}}, b: []extended{{}}, same: true},
		{name: "added fields in a map", a: map[int]entry{1: {}}, b: map[int]*extended{1: {}}, same: true},
		{name: "a nil embedded pointer", a: entry{}, b: embedding{}, same: true},
		{name: "time zones", a: noon, b: noon.In(time.FixedZone("", 3600)), same: true},
		{name: "spelling", a: json.RawMessage(`{"a":1,"b":2}`), b: json.RawMessage(`{"b": 2, "a": 1}`), same: true},
		{name: "fields", a: entry{"a", 1}, b: entry{"a", 2}},
		{name: "embedded fields", a: tagged{entry{Cents: 1}}, b: tagged{entry{Cents: 2}}},
		{name: "keys with zero values", a: map[string]bool{"ann": false}, b: map[string]bool{"bob": false}},
		{name: "keys with nil values", a: map[string]any{"ann": nil}, b: map[string]any{"bob": nil}},
		{name: "sets", a: set{"ann": {}}, b: set{"bob": {}}},
		{name: "nil and false", a: optional{}, b: optional{new(false)}},
		{name: "nil and zero", a: nil, b: 0},
		{name: "large numbers", a: big.NewInt(1<<53 + 1), b: big.NewInt(1 << 53)},
	} {
		if got := sum(t, test.a) == sum(t, test.b); got != test.same {
			t.Errorf("%s: equal sums: got %v, want %v", test.name, got, test.same)
		}
	}
}

func TestSum_RejectsACycle(t *testing.T) {
	cycle := map[string]any{}
	cycle["self"] = cycle
	if got, err := Sum(cycle); err == nil {
		t.Errorf("got %s, want an error", got)
	}
}

func TestCheckNoneLost_NamesAMemberWithoutAField(t *testing.T) {
	for _, test := range []struct {
		doc  string
		into any
		lost string
	}{
		{doc: `{"Account":"a","cents":1}`, into: entry{}},
		{doc: `{"Cents":1,"Note":"","Tags":[],"Fee":0}`, into: entry{}},
		{doc: `{"Amount":1}`, into: json.RawMessage{}},
		{doc: `{"Amount":1}`, into: map[string]any{}},
		{doc: `{"Amount":1}`, into: &entry{}, lost: "Amount"},
		{doc: `{"Users":{"ann":{}}}`, into: entry{}, lost: "Users"},
		{doc: `{"x":[{"Cents":1},{"Amount":1}]}`, into: map[string][]entry{}, lost: "Amount"},
		{doc: `{"E":{"Amount":1}}`, into: struct{ E entry }{}, lost: "Amount"},
	} {
		got := ""
		if err := CheckNoneLost([]byte(test.doc), reflect.TypeOf(test.into)); err != nil {
			got = strings.Split(err.Error(), `"`)[1]
		}
		if got != test.lost {
			t.Errorf("%s into %T: got the lost member %q, want %q", test.doc, test.into, got, test.lost)
		}
	}
}
