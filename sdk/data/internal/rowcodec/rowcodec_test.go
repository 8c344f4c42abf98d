package rowcodec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
	"unsafe"
)

type Inner struct{ Name string }

type value struct {
	Inner
	N     int8 `json:"a:b"`
	U     uint64
	F     float32
	At    time.Time
	Big   *big.Int
	Data  []byte
	Pair  [2]bool
	Set   map[int]struct{}
	Any   any
	Next  []*value
	count int
}

func TestValue_ComesBackAndConvertsToJSON(t *testing.T) {
	n, err := Compile(reflect.TypeFor[value]())
	if err != nil {
		t.Fatal(err)
	}
	want := value{Inner{"x"}, -3, 1<<64 - 1, 1.5, time.Unix(5, 6).UTC(), big.NewInt(7), []byte{0xff}, [2]bool{true},
		map[int]struct{}{1: {}, 2: {}}, map[string]any{"id": int64(1<<53 + 1)}, []*value{nil, {Next: []*value{}}}, 4}
	var got value
	stored, err := n.Append(nil, unsafe.Pointer(&want))
	if err = cmp.Or(err, n.Read(stored, unsafe.Pointer(&got))); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	for size := range stored {
		if n.Read(stored[:size], unsafe.Pointer(new(value))) == nil {
			t.Errorf("%d of %d bytes are read", size, len(stored))
		}
	}
	parsed, err := Parse(n.String())
	if err != nil {
		t.Fatal(err)
	}
	doc, _, err := parsed.Convert(nil, stored)
	if standard, _ := json.Marshal(&want); err != nil || !bytes.Equal(doc, standard) {
		t.Errorf("got  %s, %v\nwant %s", doc, err, standard)
	}
}

func TestKey_SortsFieldByField(t *testing.T) {
	type key struct {
		S string
		N int16
	}
	n, err := CompileKey(reflect.TypeFor[key]())
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (k key, stored []byte) {
		for range random.IntN(4) {
			k.S += []string{"\x00", "\x01", "\xff"}[random.IntN(3)]
		}
		k.N = int16(random.IntN(5) - 2)
		stored, _ = n.AppendKey(nil, unsafe.Pointer(&k))
		return k, stored
	}
	for range 5000 {
		a, x := draw()
		b, y := draw()
		var back key
		if err := n.ReadKey(x, unsafe.Pointer(&back)); err != nil || back != a || bytes.Compare(x, y) != cmp.Or(cmp.Compare(a.S, b.S), cmp.Compare(a.N, b.N)) {
			t.Fatalf("%#v and %#v: %#v, %v", a, b, back, err)
		}
	}
}
