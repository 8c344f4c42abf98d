package backup

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

func write(t testing.TB, content, secret []byte) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, Header{Cluster: "c", Node: "n1", Taken: time.Unix(1e9, 0).UTC()}, secret)
	if err != nil {
		t.Fatal(err)
	}
	for part := range chunks(content, 7000) {
		if _, err := w.Write(part); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func chunks(all []byte, size int) func(func([]byte) bool) {
	return func(yield func([]byte) bool) {
		for len(all) > 0 {
			n := min(size, len(all))
			if !yield(all[:n]) {
				return
			}
			all = all[n:]
		}
	}
}

// keys are stretched once for each file, however often it is read.
var keys = map[string]*Key{}

func read(file, secret []byte) ([]byte, error) {
	if keys[string(secret)] == nil {
		keys[string(secret)] = NewKey(secret)
	}
	_, r, err := State.NewReader(bytes.NewReader(file), keys[string(secret)])
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// noise returns incompressible bytes.
func noise(n int) []byte {
	all, x := make([]byte, n), uint32(1)
	for i := range all {
		x = x*1664525 + 1013904223
		all[i] = byte(x >> 24)
	}
	return all
}

func TestBackup_IsReadAsItWasWritten(t *testing.T) {
	secret := []byte("correct horse battery staple\n")
	for _, size := range []int{0, 1, chunk - 1, chunk, 3*chunk + 5} {
		for _, key := range [][]byte{nil, secret} {
			content := noise(size)
			if got, err := read(write(t, content, key), key); err != nil || !bytes.Equal(got, content) {
				t.Errorf("%d bytes, key %q: %d bytes, %v", size, key, len(got), err)
			}
		}
	}
}

// The test truncates an encrypted backup at many offsets, modifies it, and removes a chunk.
func TestBackup_WhatWasChangedIsRefused(t *testing.T) {
	secret := []byte("correct horse battery staple")
	file := write(t, noise(2*chunk+100), secret)
	if _, err := read(file, []byte("another passphrase")); !errors.Is(err, ErrKey) {
		t.Errorf("another key: %v", err)
	}
	if _, err := read(file, nil); !errors.Is(err, ErrKey) {
		t.Errorf("no key: %v", err)
	}
	begin := bytes.IndexByte(file, '\n') + 1
	for _, at := range []int{0, 10, 30, begin, begin + 4, begin + chunk, len(file) - 1} {
		if _, err := read(file[:at], secret); err == nil {
			t.Errorf("cut at %d of %d: it was read", at, len(file))
		}
		changed := bytes.Clone(file)
		changed[at] ^= 1
		if _, err := read(changed, secret); err == nil {
			t.Errorf("changed at %d of %d: it was read", at, len(file))
		}
	}
	piece := 4 + chunk + 16
	if _, err := read(append(bytes.Clone(file[:begin]), file[begin+piece:]...), secret); err == nil {
		t.Error("without its first piece it was read")
	}
}

func FuzzNewReader(f *testing.F) {
	seeds := [][]byte{write(f, []byte("content"), nil), []byte(magic + `{"salt":"AAAA","rounds":1}` + "\n\x00\x00\x00\x01x")}
	testrun.FuzzBatch{Seeds: seeds, Mutations: 300, Memory: 32 << 20}.Fuzz(f, func(t *testing.T, file []byte) {
		h, r, err := NewReader(bytes.NewReader(file), nil)
		if errors.Is(err, ErrKey) && h.Rounds < 100 {
			_, r, err = NewReader(bytes.NewReader(file), []byte("key"))
		}
		if err == nil {
			_, _ = io.Copy(io.Discard, io.LimitReader(r, 16<<20))
		}
	})
}
