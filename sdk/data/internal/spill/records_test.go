package spill

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// FuzzCursor checks that a mutated file is either reported as damaged or yields the original
// records. If its checksums are repaired, it may yield other records, but the same number.
func FuzzCursor(f *testing.F) {
	text, err := os.ReadFile("testdata/format1.hex")
	if err != nil {
		f.Fatal(err)
	}
	seed, err := hex.DecodeString(string(text))
	if err != nil {
		f.Fatal(err)
	}
	read := func(file []byte) (all []string, err error) {
		c := NewCursor(io.NopCloser(bytes.NewReader(file)), Part{Format: 1, Name: "name", Sizes: []int64{23, 96}, Rows: []int64{2, 5}}, 0, 0)
		for bucket := 0; bucket < 2 && err == nil; bucket++ {
			for err = c.nextBucket(); err == nil && !c.done; err = c.next() {
				all = append(all, string(c.Record))
			}
		}
		return all, err
	}
	want, err := read(seed)
	if err != nil {
		f.Fatal(err)
	}
	testrun.FuzzBatch{Seeds: [][]byte{seed}, Mutations: 1000}.Fuzz(f, func(t *testing.T, file []byte) {
		if got, err := read(file); !errors.Is(err, ErrDamaged) && (err != nil || !slices.Equal(got, want)) {
			t.Fatalf("%q, %v", got, err)
		}
		for at := 0; at+blockHeader <= len(file); {
			end := min(len(file), at+blockHeader+int(binary.LittleEndian.Uint32(file[at+8:])))
			if packed, _ := binary.Uvarint(file[at+blockHeader : end]); max(packed, uint64(binary.LittleEndian.Uint32(file[at+4:]))) > 1<<20 {
				return // a size that the check vouches for is believed
			}
			binary.LittleEndian.PutUint32(file[at:], blockChecksum("name", int64(at), file[at+4:at+blockHeader], file[at+blockHeader:end]))
			at = end
		}
		if got, err := read(file); !errors.Is(err, ErrDamaged) && (err != nil || len(got) != len(want)) {
			t.Fatalf("with checks that fit: %q, %v", got, err)
		}
	})
}
