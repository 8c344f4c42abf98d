package data

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"io"
	"math"
	"os"
	"strings"
	"testing"
	"unsafe"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// TestFile_BytesOfFormat1 checks that a file of format 1 stays readable, and that keys and values
// keep their encoding. The compression of blocks may change.
func TestFile_BytesOfFormat1(t *testing.T) {
	// The file has two records in its first bucket and five in its second.
	text, err := os.ReadFile("internal/spill/testdata/format1.hex")
	if err != nil {
		t.Fatal(err)
	}
	file, err := hex.DecodeString(string(text))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		record(t, "a", -3), record(t, "b", "text"),
		record(t, -1.5, []string{"x", ""}), record(t, int16(-2), []int{5, 3}), record(t, uint8(200), `{"y":true}`),
		record(t, math.Inf(1), 2.5), record(t, "long", strings.Repeat("compressed ", 20)),
	}
	open := func(p spill.Part) *spill.Merger {
		return spill.NewMerger([]*spill.Cursor{spill.NewCursor(io.NopCloser(bytes.NewReader(file)), p, 0, 0)})
	}
	m := open(spill.Part{Format: 1, Name: "name", Sizes: []int64{23, 96}, Rows: []int64{2, 5}})
	var got []string
	for range 2 {
		err := m.NextBucket()
		for ; err == nil && m.First() != nil; err = m.Next() {
			got = append(got, hex.EncodeToString(m.First().Record))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	m = open(spill.Part{Format: 3, Name: "name", Sizes: []int64{23}, Rows: []int64{2}})
	if err := m.NextBucket(); err == nil {
		t.Error("a file of a later format is read")
	}
}

func record[K, V any](t *testing.T, k K, v V) string {
	t.Helper()
	key, err := codec.ForKey[K]().Untyped.Append(nil, unsafe.Pointer(&k))
	if err != nil {
		t.Fatal(err)
	}
	value, err := codec.ForValue[V]().Untyped.Append(nil, unsafe.Pointer(&v))
	if err != nil {
		t.Fatal(err)
	}
	r := append(binary.AppendUvarint(nil, uint64(len(key))), key...)
	r = append(binary.AppendUvarint(r, uint64(len(value))), value...)
	return hex.EncodeToString(r)
}
