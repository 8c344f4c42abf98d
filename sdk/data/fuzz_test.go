package data

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io"
	"path/filepath"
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
			binary.LittleEndian.PutUint32(file[at:], check("name", int64(at), file[at+4:at+blockHeader], file[at+blockHeader:end]))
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

// FuzzPieces: a file that can be read as lines, or as CSV, has the same records when it is read in pieces.
func FuzzPieces(f *testing.F) {
	path := filepath.Join(f.TempDir(), "input")
	fuzz.Batch{Mutations: 200, Memory: 16 << 20, Seeds: fuzz.Texts(
		"name,said\nann,\"one\ntwo\"\nbob,\"a \"\"b\"\", c\"\n\ncy,\n", "\ufeffa;b\r\n1,5;2\r\n3;4\r\n5;6", "a\tb\n1\t2\n3\t4\n",
	)}.Fuzz(f, func(t *testing.T, content []byte) {
		fuzz.WriteFile(t, path, content)
		size := int64(len(content))
		cuts, err := cutRows(t.Context(), path, size/2+1)
		if err != nil {
			t.Fatal(err)
		}
		samePieces[map[string]string](t, piece{Format: "csv", Path: path, Size: size}, append(cuts, size)[0])
		samePieces[string](t, piece{Format: "lines", Path: path, Size: size}, min(size, size/2+4))
	})
}

func samePieces[T any](t *testing.T, whole piece, cut int64) {
	read := func(from, to int64) (all []T, err error) {
		r, err := open(t.Context(), nil, &piece{Format: whole.Format, Path: whole.Path, From: from, Size: to - from})
		if err != nil {
			return nil, err
		}
		defer r.close()
		for {
			var v T
			if more, err := r.next(); !more {
				return all, err
			}
			if err := r.into(&v); err != nil {
				return nil, err
			}
			all = append(all, v)
		}
	}
	want, err := read(0, whole.Size)
	if err != nil || cut == whole.Size {
		return
	}
	first, firstErr := read(0, cut)
	rest, restErr := read(cut, whole.Size)
	if err := errors.Join(firstErr, restErr); err != nil || !reflect.DeepEqual(append(first, rest...), want) {
		t.Fatalf("%s, cut at %d: %v and %v, %v; want %v", whole.Format, cut, first, rest, err, want)
	}
}
