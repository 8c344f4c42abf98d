package data

import (
	"bytes"
	"encoding/hex"
	"io"
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// old is a file of format 1, with two records in its first bucket and five in its second.
const old = "2fd40ba10b0000000b000000016101050162047465787491d5acdf2401000054000000a40210084007ffff0102180402017800087f010b20fffffe03020a" +
	"030800090138c80a7b2279223a747275657d08fff0011310000008400401074c0000046c6f6e67dc01636f6d7072657373656420110b1500c1"

// TestFile_BytesOfFormat1 has every later program read what the first one wrote, and write keys and values as it did. How a block is
// compressed may change.
func TestFile_BytesOfFormat1(t *testing.T) {
	file, err := hex.DecodeString(old)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		record(t, "a", -3), record(t, "b", "text"),
		record(t, -1.5, []string{"x", ""}), record(t, int16(-2), []int{5, 3}), record(t, uint8(200), `{"y":true}`),
		record(t, math.Inf(1), 2.5), record(t, "long", strings.Repeat("compressed ", 20)),
	}
	c := newCursor(io.NopCloser(bytes.NewReader(file)), Part{Format: 1, Name: "name", Sizes: []int64{23, 96}, Rows: []int64{2, 5}}, 0, 0)
	var got []string
	for range 2 {
		err := c.nextBucket()
		for ; err == nil && !c.done; err = c.next() {
			got = append(got, hex.EncodeToString(c.record))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	c = newCursor(io.NopCloser(bytes.NewReader(file)), Part{Format: 3, Name: "name", Sizes: []int64{23}, Rows: []int64{2}}, 0, 0)
	if err := c.nextBucket(); err == nil {
		t.Error("a file of a later format is read")
	}
}

func record[K, V any](t *testing.T, k K, v V) string {
	t.Helper()
	key, err := keyCodec[K]().append(nil, &k)
	if err != nil {
		t.Fatal(err)
	}
	value, err := valueCodec[V]().append(nil, &v)
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(appendRecord(nil, key, value))
}
