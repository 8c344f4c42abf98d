package spill

import (
	"bytes"
	"cmp"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func appendString(to []byte, v unsafe.Pointer) ([]byte, error) {
	return append(to, *(*string)(v)...), nil
}

// TestBuffer_WritesWhatWasAddedInOrder adds records of all sizes, spills at random points, and
// reads the file back.
func TestBuffer_WritesWhatWasAddedInOrder(t *testing.T) {
	testrun.CheckN(t, 30, func(r *rapid.T) {
		d := Partitioner{Buckets: rapid.IntRange(1, 9).Draw(r, "buckets")}
		if rapid.Bool().Draw(r, "ranges") {
			d.Bounds = [][]byte{}
			for i := 1; i < d.Buckets; i++ {
				d.Bounds = append(d.Bounds, []byte{byte(30 * i)})
			}
		}
		b := NewBuffer(d)
		defer b.Free()
		type record struct{ key, value string }
		var want []record
		sizes := rapid.SampledFrom([]int{0, 1, 2, 3, 5, 8, 60, 126, 127, 128, 129, 1000, 3000, 16_383, 16_384, 70_000, chunkSize - 3, 2*chunkSize + 1})
		for i := range rapid.IntRange(0, 25).Draw(r, "records") {
			v := record{rapid.StringN(0, 3, -1).Draw(r, "key"), strings.Repeat("x", sizes.Draw(r, "size")) + string(rune('a'+i))}
			if rapid.IntRange(0, 20).Draw(r, "long key") == 0 {
				v.key += strings.Repeat("k", chunkSize)
			}
			want = append(want, v)
			if err := b.Add(appendString, appendString, unsafe.Pointer(&v.key), unsafe.Pointer(&v.value)); err != nil {
				r.Fatal(err)
			}
			if rapid.IntRange(0, 9).Draw(r, "spill") == 0 {
				if err := b.Spill(); err != nil {
					r.Fatal(err)
				}
			}
		}
		slices.SortStableFunc(want, func(a, b record) int { return cmp.Compare(a.key, b.key) })
		var file bytes.Buffer
		w := NewWriter(&file, "name")
		if err := b.Finish(w, CopyRecords); err != nil {
			r.Fatal(err)
		}
		var got []record
		m := NewMerger([]*Cursor{NewCursor(io.NopCloser(&file), w.Part, 0, 0)})
		for range d.Buckets {
			before := len(got)
			err := m.NextBucket()
			for c := m.First(); err == nil && c != nil; c = m.First() {
				got = append(got, record{string(c.Key), string(c.Value)})
				err = m.Next()
			}
			if err != nil {
				r.Fatal(err)
			}
			if !slices.IsSortedFunc(got[before:], func(a, b record) int { return cmp.Compare(a.key, b.key) }) {
				r.Fatal("a bucket is not in order")
			}
		}
		if d.Bounds == nil { // the buckets are in the order of hashes
			slices.SortStableFunc(got, func(a, b record) int { return cmp.Compare(a.key, b.key) })
		}
		if !slices.Equal(want, got) {
			r.Fatalf("%d records were written, %d read, or in another order", len(want), len(got))
		}
	})
}

// TestMerger_OfAnyNumberOfFiles merges files of random sizes.
func TestMerger_OfAnyNumberOfFiles(t *testing.T) {
	testrun.CheckN(t, 30, func(r *rapid.T) {
		var want []string
		var cursors []*Cursor
		for i := range rapid.IntRange(0, 20).Draw(r, "files") {
			list := rapid.SliceOfN(rapid.StringN(0, 12, -1), 0, 30).Draw(r, "keys")
			slices.Sort(list)
			want = append(want, list...)
			var file bytes.Buffer
			w := NewWriter(&file, "name")
			for _, k := range list {
				if err := w.Add([]byte(k), nil); err != nil {
					r.Fatal(err)
				}
			}
			if err := w.EndBucket(); err != nil {
				r.Fatal(err)
			}
			cursors = append(cursors, NewCursor(io.NopCloser(&file), w.Part, i, 0))
		}
		slices.Sort(want)
		m := NewMerger(cursors)
		if err := m.NextBucket(); err != nil {
			r.Fatal(err)
		}
		var got []string
		for c := m.First(); c != nil; c = m.First() {
			got = append(got, string(c.Key))
			if err := m.Next(); err != nil {
				r.Fatal(err)
			}
		}
		if !slices.Equal(want, got) {
			r.Fatalf("merged %q, want %q", got, want)
		}
	})
}

// TestBuffer_SortsKeysThatBeginAlike uses enough keys to reach the radix sort. They contain zero
// bytes, which a prefix cannot distinguish from the end of a key.
func TestBuffer_SortsKeysThatBeginAlike(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, buckets := range []int{1, 3} {
		b := NewBuffer(Partitioner{Buckets: buckets})
		for i := range 20_000 {
			key := strings.Repeat("k", []int{0, 5, 13, maxRadixDepth - 2, 2 * maxRadixDepth}[random.IntN(5)])
			for range random.IntN(6) {
				key += []string{"\x00", "\x01", "k", "\xff"}[random.IntN(4)]
			}
			if err := b.Add(appendString, appendString, unsafe.Pointer(&key), unsafe.Pointer(new(strconv.Itoa(i)))); err != nil {
				t.Fatal(err)
			}
		}
		want := slices.Clone(b.entries)
		slices.SortStableFunc(want, func(x, y sortEntry) int {
			return cmp.Or(cmp.Compare(x.prefix>>56, y.prefix>>56), bytes.Compare(b.at(x.key, x.keySize), b.at(y.key, y.keySize)))
		})
		if b.sort(); !slices.Equal(b.entries, want) {
			t.Errorf("in %d buckets the order is not that of a stable sort", buckets)
		}
		b.Free()
	}
}
