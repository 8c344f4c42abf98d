package resourcelimit

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

const (
	// smallBytes is the size up to which a message is not counted. A stream's own buffers are as large.
	smallBytes = 32 << 10
	// requestCopies is how often a request is in memory: as read, decoded, and encoded for the log.
	// responseCopies is the same for a response, which is built and then encoded.
	requestCopies, responseCopies = 3, 2
	// maxWait is how long a call waits for memory. It must stay below the clients' timeout of 3 s.
	maxWait = 2 * time.Second
	// maxSharedWait replaces it for a body on HTTP/2, which holds up the other calls on its
	// connection while it is not read.
	maxSharedWait = 100 * time.Millisecond
)

// Memory limits the memory that large requests and responses take together.
//
// A request reserves its memory before it is read, and waits or is rejected if there is no room.
// So does the download of a stored value. Other responses exist before their size is known, so
// they are only counted while their clients do not read them, and those with job results are built
// in turns. When memory is needed, the transfers that have stalled are aborted, and their clients retry.
type Memory struct {
	in, out  *pool
	turns    chan struct{} // has an element for each Turn that is taken
	paused   chan struct{} // has an element for each call that is next to get room for a large response
	maxBody  int64
	rejected atomic.Uint64
}

// NewMemory enforces the limits of a plan.
func NewMemory(p Plan) *Memory {
	turns := max(1, p.Bytes/turnBytes)
	return &Memory{
		in: newPool(p.Bytes), out: newPool(p.Bytes), maxBody: p.MaxBody,
		turns: make(chan struct{}, turns), paused: make(chan struct{}, turns),
	}
}

// MaxBody is Plan.MaxBody.
func (m *Memory) MaxBody() int64 { return m.maxBody }

// Shed returns how many calls were rejected or aborted for lack of memory.
func (m *Memory) Shed() uint64 { return m.rejected.Load() + m.in.aborted.Load() + m.out.aborted.Load() }

// Transfer accounts for one HTTP request, and is the writer of its response.
type Transfer struct {
	http.ResponseWriter
	memory *Memory
	shared bool // the connection is HTTP/2

	in, out atomic.Int64 // reserved bytes
	aborted atomic.Bool
	// OnWait, if set, is called before a message of a stream waits for memory, and its result after.
	// Set it only while the body is not being read.
	OnWait func() (done func())
	// OnSlowPart, if set, is called repeatedly while a message of a stream arrives slowly, by the
	// goroutine that reads it. Set it like OnWait.
	OnSlowPart func()

	mu    sync.Mutex // guards ended; held while abort uses the ResponseWriter
	ended bool
}

// Begin starts to account for a request. The caller must call End before its handler returns.
func (m *Memory) Begin(w http.ResponseWriter, r *http.Request) *Transfer {
	return &Transfer{ResponseWriter: w, memory: m, shared: r.ProtoMajor > 1}
}

// End releases the request's memory.
func (t *Transfer) End() {
	t.mu.Lock()
	t.ended = true
	t.mu.Unlock()
	t.ReleaseRequest()
	if n := t.out.Swap(0); n > 0 {
		t.memory.out.reserved.Release(n)
	}
}

// abort makes the calls that wait for the client fail.
func (t *Transfer) abort() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ended {
		t.aborted.Store(true)
		control, past := http.NewResponseController(t.ResponseWriter), time.Unix(1, 0)
		_, _ = control.SetReadDeadline(past), control.SetWriteDeadline(past)
	}
}

// Aborted reports whether this node has ended the transfer to free its memory.
func (t *Transfer) Aborted() bool { return t.aborted.Load() }

// reserveRequest reserves the memory for a message, and reports whether there was room in time.
func (t *Transfer) reserveRequest(ctx context.Context, size int64, wait time.Duration) bool {
	if size <= smallBytes {
		return true
	}
	if t.shared {
		wait = maxSharedWait
	}
	n := t.memory.in.reserve(ctx, requestCopies*size, wait)
	t.in.Add(n)
	return n > 0
}

// ReleaseRequest releases the memory of the request early, because its handler is about to wait.
func (t *Transfer) ReleaseRequest() {
	if n := t.in.Swap(0); n > 0 {
		t.memory.in.reserved.Release(n)
	}
}

// KeepResponse reserves memory for a part of the response until the request ends, and reports
// whether there was room. Only the first part may wait, because waiting while holding memory could
// deadlock.
func (t *Transfer) KeepResponse(ctx context.Context, size int64) bool {
	bytes := responseCopies * size
	if t.out.Load() == 0 {
		_, ok := t.ReserveResponse(ctx, bytes)
		return ok
	}
	if !t.memory.out.reserved.TryAcquire(bytes) {
		return false
	}
	t.out.Add(bytes)
	return true
}

// ReserveResponse reserves memory for a download, unless the response has a reservation already.
// ok is false if there was no room in time.
func (t *Transfer) ReserveResponse(ctx context.Context, bytes int64) (release func(), ok bool) {
	if t.out.Load() > 0 {
		return func() {}, true
	}
	n := t.memory.out.reserve(ctx, bytes, maxWait)
	if n == 0 {
		t.memory.rejected.Add(1)
		return nil, false
	}
	t.out.Add(n)
	return func() {
		t.memory.out.reserved.Release(t.out.Swap(0))
	}, true
}

// Write writes in pieces, so that a client that reads slowly can be told from one that has stopped.
func (t *Transfer) Write(p []byte) (written int, err error) {
	if len(p) <= smallBytes && t.out.Load() == 0 {
		return t.ResponseWriter.Write(p)
	}
	for err == nil && written < len(p) {
		t.send(len(p), func() {
			var n int
			n, err = t.ResponseWriter.Write(p[written:min(len(p), written+pieceBytes)])
			written += n
		})
	}
	return written, err
}

// FlushError implements the method that http.ResponseController looks for.
func (t *Transfer) FlushError() (err error) {
	control := http.NewResponseController(t.ResponseWriter)
	if t.out.Load() == 0 {
		return control.Flush()
	}
	t.send(0, func() { err = control.Flush() })
	return err
}

// Flush implements http.Flusher.
func (t *Transfer) Flush() { _ = t.FlushError() } // the next Write reports the error

// Unwrap gives http.ResponseController access to the connection.
func (t *Transfer) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// send runs a write that belongs to a message of the given size.
func (t *Transfer) send(size int, write func()) {
	c := &blockedCall{transfer: t, since: time.Now()}
	if t.out.Load() == 0 {
		c.bytes = responseCopies * int64(size)
	}
	defer time.AfterFunc(wire.WriteTimeout, t.abort).Stop()
	t.memory.out.block(c)
	defer t.memory.out.unblock(c)
	write()
}
