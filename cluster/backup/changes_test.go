package backup

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

const twoChanges = "\x00\x00\x00\x00\x00\x00\x00\x08\x00\x00\x00\x00\x00\x00\x00\x02\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x00\x03abc" +
	"\x00\x00\x00\x00\x00\x00\x00\x09\x00\x00\x00\x00\x00\x00\x00\x03\x00\x00\x00\x00\x00\x00\x01\x01\x00\x00\x00\x00"

func TestReadChanges_BytesOfFormat1(t *testing.T) {
	want := []Change{{8, 2, time.UnixMilli(256), []byte("abc")}, {9, 3, time.UnixMilli(257), []byte{}}}
	got, err := ReadChanges(bytes.NewBufferString(twoChanges), 7)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v\n%s", err, diff)
	}
	if _, err := ReadChanges(bytes.NewBufferString(twoChanges), 6); !errors.Is(err, ErrDamaged) {
		t.Errorf("after a gap: %v", err)
	}
}

// Files that share a Key use the same nonces, so each needs its own derived key.
func TestKey_FilesThatShareItAreEncryptedEachByItsOwn(t *testing.T) {
	key, again := NewKey([]byte("correct horse")), NewKey([]byte("correct horse\n"))
	begins := map[string]bool{}
	for range 3 {
		var file bytes.Buffer
		w, err := Changes.NewWriter(&file, Header{}, key)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write([]byte(twoChanges)); errors.Join(err, w.Close()) != nil {
			t.Fatal(err)
		}
		_, sealed, _ := bytes.Cut(file.Bytes(), []byte("\n"))
		begins[string(sealed[:20])] = true
		_, r, err := Changes.NewReader(&file, again)
		if err != nil {
			t.Fatal(err)
		}
		if all, err := ReadChanges(r, 7); len(all) != 2 {
			t.Errorf("%v, %v", all, err)
		}
	}
	if len(begins) != 3 {
		t.Error("the same content was encrypted the same way")
	}
}

func FuzzReadChanges(f *testing.F) {
	testrun.FuzzBatch{Seeds: testrun.FuzzSeeds(twoChanges)}.Fuzz(f, func(t *testing.T, in []byte) {
		all, err := ReadChanges(bytes.NewReader(in), 7)
		var out []byte
		for _, c := range all {
			out = c.Append(out)
		}
		if err == nil && !bytes.Equal(in, out) {
			t.Errorf("%x was read as %x", in, out)
		}
	})
}
