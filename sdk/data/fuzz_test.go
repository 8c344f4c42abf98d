package data

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag/fuzz"
)

// FuzzCursor: a file of the store is called damaged, or has the records that were written. With checks that fit it may have others, but as many.
func FuzzCursor(f *testing.F) {
	seed, err := hex.DecodeString(old)
	if err != nil {
		f.Fatal(err)
	}
	read := func(file []byte) (all []string, err error) {
		c := newCursor(io.NopCloser(bytes.NewReader(file)), Part{Format: 1, Name: "name", Sizes: []int64{23, 96}, Rows: []int64{2, 5}}, 0, 0)
		for bucket := 0; bucket < 2 && err == nil; bucket++ {
			for err = c.nextBucket(); err == nil && !c.done; err = c.next() {
				all = append(all, string(c.record))
			}
		}
		return all, err
	}
	want, err := read(seed)
	if err != nil {
		f.Fatal(err)
	}
	fuzz.Batch{Seeds: [][]byte{seed}, Mutations: 1000}.Fuzz(f, func(t *testing.T, file []byte) {
		if got, err := read(file); !errors.Is(err, errDamaged) && (err != nil || !slices.Equal(got, want)) {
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
		if got, err := read(file); !errors.Is(err, errDamaged) && (err != nil || len(got) != len(want)) {
			t.Fatalf("with checks that fit: %q, %v", got, err)
		}
	})
}

// FuzzCodecs: a key or a value is called damaged, or comes back.
func FuzzCodecs(f *testing.F) {
	fuzz.Batch{Seeds: fuzz.Texts("\x03\x01x\x00\x05hello", "\x03\x0a\x03\xc8\x01", "\xc8\x01", "\x80\x00\x00\x00\x00\x00\x00\x05")}.Fuzz(f, func(t *testing.T, b []byte) {
		damagedOrStable(t, valueCodec[[]string](), b)
		damagedOrStable(t, valueCodec[[]int](), b)
		damagedOrStable(t, valueCodec[int16](), b)
		damagedOrStable(t, valueCodec[uint64](), b)
		damagedOrStable(t, keyCodec[int](), b)
	})
}

func damagedOrStable[T any](t *testing.T, c codec[T], b []byte) {
	var got, again T
	err := c.read(b, &got)
	if errors.Is(err, errDamaged) {
		return
	}
	written, writeErr := c.append(nil, &got)
	if err = errors.Join(err, writeErr, c.read(written, &again)); err != nil || !reflect.DeepEqual(got, again) {
		t.Fatalf("%#v came back as %#v, %v", got, again, err)
	}
}
