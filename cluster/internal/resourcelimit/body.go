package resourcelimit

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"math"
	"net/http"
	"time"
)

const (
	// maxMessage is the size that is assumed for a body whose size is unknown: the limit of the API.
	maxMessage = 16 << 20
	// maxInflation is the highest compression ratio of gzip.
	maxInflation = 1032
	// partBytes limits a read for Transfer.OnSlowPart, because an HTTP/1.1 body fills the whole
	// buffer before it returns. partEvery is the shortest time between two calls.
	partBytes, partEvery = 8 << 10, 250 * time.Millisecond
)

func inflated(size int64) int64 { return min(size, maxMessage/maxInflation+1) * maxInflation }

// Admit reserves the memory for a request that has one message, and reports whether there was room.
// It may replace r.Body.
func (t *Transfer) Admit(r *http.Request) bool {
	size := r.ContentLength
	if size < 0 {
		head, err := io.ReadAll(io.LimitReader(r.Body, smallBytes+1))
		size = int64(len(head))
		if size > smallBytes {
			size = maxMessage
		}
		rest := io.Reader(r.Body)
		if err != nil {
			rest = failedReader{err}
		}
		r.Body = readCloser{io.MultiReader(bytes.NewReader(head), rest), r.Body}
	}
	if encoding := r.Header.Get("Content-Encoding"); encoding != "" && encoding != "identity" {
		size = max(size, inflated(size))
	}
	if size <= smallBytes {
		return true
	}
	if !t.reserveRequest(r.Context(), size, maxWait) {
		t.memory.rejected.Add(1)
		return false
	}
	r.Body = &body{ReadCloser: r.Body, transfer: t, since: time.Now()}
	return true
}

type readCloser struct {
	io.Reader
	io.Closer
}

type failedReader struct{ err error }

func (f failedReader) Read([]byte) (int, error) { return 0, f.err }

// body is a request body whose transfer can be aborted if it stalls while it holds memory.
type body struct {
	io.ReadCloser
	transfer *Transfer
	since    time.Time // when the current piece began
	piece    int       // its bytes so far
}

func (b *body) Read(p []byte) (int, error) {
	if b.transfer.in.Load() == 0 {
		return b.ReadCloser.Read(p)
	}
	in, c := b.transfer.memory.in, &blockedCall{transfer: b.transfer, since: b.since}
	in.block(c)
	n, err := b.ReadCloser.Read(p)
	in.unblock(c)
	b.piece += n
	if b.piece >= pieceBytes {
		b.since, b.piece = time.Now(), 0
	}
	return n, err
}

// Meter makes a request that consists of length-prefixed messages wait for memory before each large
// one. It replaces r.Body. If stream is set, a message is released when the next one is asked for,
// and otherwise when the request ends.
//
// A message is never rejected, because that would end a worker's stream. On HTTP/2 it cannot wait
// either, so it is then read without a reservation.
func (t *Transfer) Meter(r *http.Request, stream bool) {
	r.Body = &messages{ReadCloser: r.Body, transfer: t, ctx: r.Context(), stream: stream}
}

// messages follows the framing that Connect streams and gRPC share: a byte of flags, a length of
// four bytes, and the message.
type messages struct {
	body
	ctx    context.Context
	stream bool

	prefix [5]byte
	have   int   // bytes of the prefix so far
	left   int64 // bytes of the message that are still to come

	noted time.Time // when OnSlowPart was last called for this message, or its first part was asked for
}

func (m *messages) Read(p []byte) (int, error) {
	if m.left > partBytes && m.transfer.OnSlowPart != nil {
		return m.readPart(p)
	}
	if m.left > 0 {
		n, err := m.body.Read(p[:min(int64(len(p)), m.left)])
		m.left -= int64(n)
		return n, err
	}
	if m.stream {
		m.transfer.ReleaseRequest()
	}
	n, err := m.body.Read(p[:min(len(p), len(m.prefix)-m.have)])
	m.have += copy(m.prefix[m.have:], p[:n])
	if m.have == len(m.prefix) {
		m.have, m.left = 0, int64(binary.BigEndian.Uint32(m.prefix[1:]))
		m.noted = time.Time{}
		m.reserve()
	}
	return n, err
}

// readPart reads a part of a message that is not its last.
func (m *messages) readPart(p []byte) (int, error) {
	if m.noted.IsZero() {
		m.noted = time.Now()
	}
	n, err := m.body.Read(p[:min(len(p), partBytes)])
	m.left -= int64(n)
	if err == nil && time.Since(m.noted) >= partEvery {
		m.noted = time.Now()
		m.transfer.OnSlowPart()
	}
	return n, err
}

func (m *messages) reserve() {
	size := min(m.left, maxMessage)
	if compressed := m.prefix[0]&1 != 0; compressed {
		size = inflated(size)
	}
	if size > smallBytes {
		m.transfer.ReleaseRequest() // waiting while holding memory could deadlock
		if m.transfer.OnWait != nil {
			defer m.transfer.OnWait()()
		}
		m.transfer.reserveRequest(m.ctx, size, math.MaxInt64)
		m.since, m.piece = time.Now(), 0
	}
}
