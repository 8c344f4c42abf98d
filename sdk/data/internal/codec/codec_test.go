package codec

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

func sameOrder[K cmp.Ordered](t *testing.T, gen *rapid.Generator[K]) {
	t.Helper()
	keys := ForKey[K]()
	testrun.Check(t, func(r *rapid.T) {
		a, b := gen.Draw(r, "a"), gen.Draw(r, "b")
		x, err := keys.Append(nil, &a)
		if err != nil {
			r.Fatal(err)
		}
		y, err := keys.Append(nil, &b)
		if err != nil {
			r.Fatal(err)
		}
		if got, want := bytes.Compare(x, y), cmp.Compare(a, b); got != want {
			r.Fatalf("%v and %v compare as %d, and what is written as %d", a, b, want, got)
		}
		var back K
		if err := keys.Read(x, &back); err != nil || cmp.Compare(back, a) != 0 {
			r.Fatalf("%v was read as %v, %v", a, back, err)
		}
	})
}

type town string

func TestKeyCodec_OrdersAsCompareDoes(t *testing.T) {
	sameOrder(t, rapid.String())
	sameOrder(t, rapid.Map(rapid.String(), func(s string) town { return town(s) }))
	sameOrder(t, rapid.Int())
	sameOrder(t, rapid.Int8())
	sameOrder(t, rapid.Int32())
	sameOrder(t, rapid.Uint16())
	sameOrder(t, rapid.Uint64())
	sameOrder(t, rapid.Float32())
	sameOrder(t, rapid.OneOf(rapid.Float64(), rapid.SampledFrom([]float64{0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.Inf(-1)})))
}

func sameValue[V comparable](t *testing.T, values ...V) {
	t.Helper()
	c := ForValue[V]()
	for _, v := range values {
		doc, err := c.Append([]byte("x"), &v)
		if err != nil {
			t.Fatal(err)
		}
		back := v
		if err := c.Read(doc[1:], &back); err != nil || back != v {
			t.Errorf("%#v was read as %#v, %v", v, back, err)
		}
	}
}

func TestValueCodec_ReadsWhatItWrites(t *testing.T) {
	sameValue(t, 0, -1, math.MaxInt, math.MinInt)
	sameValue[int8](t, -128, 127)
	sameValue[uint64](t, 0, math.MaxUint64)
	sameValue(t, "", "a\xffb", "é")
	sameValue(t, 1.5, math.Inf(-1))
	sameValue(t, float32(1)/3)
	sameValue(t, true, false)
	sameValue(t, struct{}{})
	sameValue(t, time.Second)
	sameValue(t, time.Date(2026, 12, 20, 1, 2, 3, 4, time.UTC))
	sameValue(t, [2]string{"a", "b"})
	sameValue(t, struct{ A, B string }{"x", ""})
}

func TestValueCodec_ReadsLists(t *testing.T) {
	readsLists(t, rapid.String())
	readsLists(t, rapid.Int())
}

func readsLists[E comparable](t *testing.T, gen *rapid.Generator[E]) {
	t.Helper()
	c := ForValue[[]E]()
	testrun.Check(t, func(r *rapid.T) {
		list := rapid.OneOf(rapid.SliceOf(gen), rapid.Just([]E(nil))).Draw(r, "list")
		doc, err := c.Append(nil, &list)
		if err != nil {
			r.Fatal(err)
		}
		back := make([]E, 1)
		if err := c.Read(doc, &back); err != nil || !slices.Equal(list, back) || (list == nil) != (back == nil) {
			r.Fatalf("%v was read as %v, %v", list, back, err)
		}
		if len(doc) > 1 && c.Read(doc[:len(doc)-1], &back) == nil {
			r.Fatalf("%v was read although its end is missing", list)
		}
	})
}

// TestSharing_ReadsWhatWasWritten checks that strings decoded into the arena are not changed by
// later reads.
func TestSharing_ReadsWhatWasWritten(t *testing.T) {
	c := Typed[string]{ForValue[string]().Untyped.WithArena()}
	got := make([]string, 500)
	want := func(i int) string { return strings.Repeat(strconv.Itoa(i), i%60) }
	var block []byte
	for i := range got {
		block = append(block[:0], want(i)...)
		if err := c.Read(block, &got[i]); err != nil {
			t.Fatal(err)
		}
	}
	for i := range got {
		if got[i] != want(i) {
			t.Fatalf("value %d is %q, want %q", i, got[i], want(i))
		}
	}
}

// FuzzCodecs checks that any bytes are either reported as damaged or out of range, or decode to a
// value that survives a round trip.
func FuzzCodecs(f *testing.F) {
	seeds := testrun.FuzzSeeds("\x03\x01x\x00\x05hello", "\x03\x0a\x03\xc8\x01", "\xc8\x01", "\x80\x00\x00\x00\x00\x00\x00\x05")
	testrun.FuzzBatch{Seeds: seeds}.Fuzz(f, func(t *testing.T, b []byte) {
		damagedOrStable(t, ForValue[[]string](), b)
		damagedOrStable(t, ForValue[[]int](), b)
		damagedOrStable(t, ForValue[int16](), b)
		damagedOrStable(t, ForValue[uint64](), b)
		damagedOrStable(t, ForKey[int](), b)
	})
}

func damagedOrStable[T any](t *testing.T, c Typed[T], b []byte) {
	var got, again T
	err := c.Read(b, &got)
	if errors.Is(err, spill.ErrDamaged) || errors.Is(err, rowcodec.ErrRange) {
		return
	}
	written, writeErr := c.Append(nil, &got)
	if err = errors.Join(err, writeErr, c.Read(written, &again)); err != nil || !reflect.DeepEqual(got, again) {
		t.Fatalf("%#v came back as %#v, %v", got, again, err)
	}
}

func (c Typed[T]) Append(to []byte, v *T) ([]byte, error) {
	return c.Untyped.Append(to, unsafe.Pointer(v))
}
