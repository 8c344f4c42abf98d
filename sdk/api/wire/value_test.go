package wire

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"testing"
)

func TestUpload_SplitsAtTheInlineLimit(t *testing.T) {
	for size, want := range map[int][]int{MaxInline + 1: {MaxInline, 1}, 2 * MaxInline: {MaxInline, MaxInline}} {
		value := bytes.Repeat([]byte("0123456789"), size/10+1)[:size]
		var sizes []int
		var blob, whole, sums []byte
		id, sum, err := Upload(value, func(id []byte, index uint32, chunk []byte) error {
			if int(index) != len(sizes) {
				t.Errorf("chunk %d has index %d", len(sizes), index)
			}
			chunkSum := sha256.Sum256(chunk)
			blob = id
			sizes = append(sizes, len(chunk))
			whole = append(whole, chunk...)
			sums = append(sums, chunkSum[:]...)
			return nil
		})
		if err != nil || !slices.Equal(sizes, want) || !bytes.Equal(whole, value) {
			t.Errorf("%d bytes were sent as %v, want %v: %v", size, sizes, want, err)
		}
		if want := sha256.Sum256(sums); len(id) != 16 || !bytes.Equal(id, blob) || !bytes.Equal(sum, want[:]) {
			t.Errorf("got ID %x and sum %x, want %x and %x", id, sum, blob, want)
		}
	}
}

func TestUpload_StopsAtTheFirstError(t *testing.T) {
	calls := 0
	_, _, err := Upload(make([]byte, 2*MaxInline), func([]byte, uint32, []byte) error {
		calls++
		return io.ErrClosedPipe
	})
	if calls != 1 || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v after %d calls", err, calls)
	}
}

func TestDownload_SkipsWhatEarlierStreamsDelivered(t *testing.T) {
	var got bytes.Buffer
	d := Download{To: &got}
	// The second stream breaks earlier than the first, and the third has other message boundaries.
	for _, stream := range [][]string{{"01", "", "234"}, {"012"}, {"0", "123456", "789"}} {
		d.Restart()
		for _, data := range stream {
			if n, err := d.Write([]byte(data)); n != len(data) || err != nil {
				t.Fatalf("Write(%q) = %d, %v", data, n, err)
			}
		}
	}
	if got.String() != "0123456789" || d.Written != 10 {
		t.Errorf("got %q, with Written = %d", got.String(), d.Written)
	}
}

func TestDownload_ReturnsTheWritersError(t *testing.T) {
	r, w := io.Pipe()
	_ = r.Close()
	d := Download{To: w}
	if _, err := d.Write(nil); err != nil {
		t.Errorf("a keep-alive message reached the writer: %v", err)
	}
	if _, err := d.Write([]byte("1")); !errors.Is(err, io.ErrClosedPipe) || d.Written != 0 {
		t.Errorf("got %v, with Written = %d", err, d.Written)
	}
}
