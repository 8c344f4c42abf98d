package lossy

import (
	"encoding/json"
	"errors"
	"math/big"
	"net/netip"
	"reflect"
	"sync"
	"testing"
	"time"
)

type hidden struct{ id int }

type base struct{ ID int }

type tree struct{ Kids []*tree }

type writeOnly struct{ n int }

func (w writeOnly) MarshalJSON() ([]byte, error) { return json.Marshal(w.n) }

// encoding/json itself is the oracle: Check must object to exactly the values that it damages.
func TestCheck_AgreesWithARoundTrip(t *testing.T) {
	for _, v := range []any{
		1, "a", struct{}{}, []byte("a"), map[int]string{1: "a"}, base{1}, &base{1}, tree{[]*tree{{}}},
		time.Unix(1, 0).UTC(), big.NewInt(7), netip.MustParseAddr("127.0.0.1"), json.RawMessage(`1`),
		map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 1}, struct{ base }{base{1}}, struct{ V any }{"a"},
		&struct {
			sync.Mutex
			ID int
		}{ID: 1},
		struct {
			ID  int
			Err error `json:"-"`
		}{ID: 1},

		hidden{1}, &hidden{1}, []hidden{{1}}, map[string]hidden{"a": {1}}, struct{ hidden }{hidden{1}},
		struct{ User hidden }{hidden{1}}, struct{ Err error }{errors.New("a")}, map[base]int{{1}: 1}, writeOnly{1},
	} {
		back := reflect.New(reflect.TypeOf(v))
		data, err := json.Marshal(v)
		survives := err == nil && json.Unmarshal(data, back.Interface()) == nil && reflect.DeepEqual(v, back.Elem().Interface())
		if err := Check(reflect.TypeOf(v)); survives != (err == nil) {
			t.Errorf("%T survives: %v, but Check says %v", v, survives, err)
		}
	}
}

// derived has a private field that its decoder computes, and readOnly has nothing else.
type (
	derived struct {
		Text   string
		length int
	}
	readOnly struct{ n int }
)

func (*derived) UnmarshalJSON([]byte) error  { return nil }
func (*readOnly) UnmarshalJSON([]byte) error { return nil }

func TestValue_FindsWhatTheTypeDoesNotProve(t *testing.T) {
	type reply struct{ Err error }
	type partly struct {
		base
		id int
	}
	for _, test := range []struct {
		value any
		lost  bool
	}{
		{value: reply{}},
		{value: reply{errors.New("a")}, lost: true},
		{value: partly{base: base{1}}},
		{value: []any{map[string]*partly{"a": {id: 1}}}, lost: true},
		{value: derived{"a", 1}},
		{value: writeOnly{1}},
		{value: readOnly{1}, lost: true},
	} {
		if err := Certain(reflect.TypeOf(test.value)); err != nil {
			t.Errorf("%T is rejected as a type: %v", test.value, err)
		}
		if err := Value(test.value); (err != nil) != test.lost {
			t.Errorf("%+v: got %v, want a loss: %v", test.value, err, test.lost)
		}
	}
}
