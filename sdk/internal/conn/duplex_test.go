package conn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"
)

// writeLog records what was written, and in which sizes.
type writeLog struct {
	data  []byte
	sizes []int
}

func (w *writeLog) Write(b []byte) (int, error) {
	w.data, w.sizes = append(w.data, b...), append(w.sizes, len(b))
	return len(b), nil
}

func TestMessages_WritesEachInAsFewPiecesAsFit(t *testing.T) {
	var stream []byte
	for _, size := range []int{3, 0, sendBuffer - 5, sendBuffer - 4, 2 * sendBuffer, 1} {
		payload := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(payload) // never fails
		stream = append(binary.BigEndian.AppendUint32(append(stream, 0), uint32(size)), payload...)
	}
	send := func(stream []byte) (w writeLog, err error) {
		_, err = (&messages{ReadCloser: io.NopCloser(iotest.HalfReader(bytes.NewReader(stream)))}).WriteTo(&w)
		return w, err
	}
	want := []int{8, 5, sendBuffer, sendBuffer, 1, sendBuffer, sendBuffer, 5, 6}
	if w, err := send(stream); err != nil || !bytes.Equal(w.data, stream) || !slices.Equal(w.sizes, want) {
		t.Errorf("wrote pieces of %v bytes (error %v), want the whole stream in %v", w.sizes, err, want)
	}
	if _, err := send(stream[:len(stream)-6-5]); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a stream that ends between two pieces gave %v", err)
	}
}
