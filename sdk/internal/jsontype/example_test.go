package jsontype

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"
	"time"
)

func TestExample_DecodesIntoItsType(t *testing.T) {
	type order struct {
		ID    int64 `json:"id,string"`
		Items []struct{ Price float64 }
		At    *time.Time
		From  netip.Addr
		Parts []order
		Tags  map[int]bool
		Scan  []byte
		Any   any
		Skip  int `json:"-"`
	}
	const want = `{"id":"0","Items":[{"Price":0}],"At":"2006-01-02T15:04:05Z","From":null,"Parts":[],"Tags":{},"Scan":"","Any":null}`
	got := Example(reflect.TypeFor[order](), nil)
	if err := json.Unmarshal([]byte(got), new(order)); err != nil || got != want {
		t.Errorf("got %s: %v", got, err)
	}
}
