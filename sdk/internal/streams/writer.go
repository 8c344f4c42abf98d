// Package streams is the transport of output streams: it batches the values of an attempt, and lets
// the readers of one client share their requests.
package streams

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	// MaxValueBytes limits the JSON of one value.
	MaxValueBytes = 64 << 10
	// Interval is the time from one request of a writer to the next, unless someone waits for it.
	// Each request is a command in the log, which costs far more than a token of text.
	Interval = 100 * time.Millisecond

	// These limit one request. The bytes are half of the node's limit, to leave room for a codec.
	maxBufferedBytes   = 128 << 10
	maxBufferedBatches = 100
)

// Key has what the values of a batch have in common. See apiv1.StreamBatch.
type Key struct {
	Name    string
	Saves   uint64
	SubStep string
	Owner   uint64
}

// Batch holds consecutive values of one stream.
type Batch struct {
	Key
	Values []byte // a JSON array
}

// Request is one append. See apiv1.AppendStreamRequest.
type Request struct {
	Sequence uint64
	Batches  []Batch
	Overflow bool
}

// Writer buffers the values of an attempt, and sends them in order. It is safe for concurrent use.
//
// A step must not succeed without a value that Append has accepted, but it should not fail after
// its work because of its output either. So its first value is not accepted before it is stored,
// which reveals a full stream or an old cluster, and accepted values may overflow a full stream.
type Writer struct {
	send    func(Request) error
	errFull error
	hurry   chan struct{} // capacity 1; ends the sender's pause

	mu       sync.Mutex // guards what follows
	buffer   []Batch
	bytes    int           // of the values in buffer
	appended uint64        // counts values
	settled  uint64        // how many of them were stored or given up
	sequence uint64        // counts the successful requests
	sending  bool          // the goroutine of run exists
	due      time.Time     // of the next request
	changed  chan struct{} // closed and replaced when a request starts or ends
	step     *stepState
}

// stepState is what a Writer knows about the running task, or step of a function.
type stepState struct {
	buffering bool  // a request has succeeded, so Append no longer waits for them
	rejected  error // why Append takes no more values
	lost      error // why an accepted value is not stored

	origins  map[origin]bool
	mixed    bool // NoteOrigin has returned true
	replaced bool // so has NoteReplacement
}

// NewWriter returns a writer that calls send for one request at a time. errFull matches the error
// of send for a full stream.
func NewWriter(send func(Request) error, errFull error) *Writer {
	return &Writer{
		send: send, errFull: errFull,
		hurry: make(chan struct{}, 1), changed: make(chan struct{}), step: new(stepState),
	}
}

// Append buffers a value, after waiting for room. It calls admit at the last moment, so that no
// value slips in behind the Flush that ends its step.
func (w *Writer) Append(ctx context.Context, key Key, value []byte, admit func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	step := w.step
	if !step.buffering && ctx.Err() != nil { // it could not wait for the outcome
		return context.Cause(ctx)
	}
	interrupted := w.await(ctx, func() bool {
		return w.bytes+len(value) <= maxBufferedBytes && len(w.buffer) < maxBufferedBatches
	})
	if err := cmp.Or(interrupted, admit(), step.rejected); err != nil {
		return err
	}
	w.add(key, value)
	if !w.sending {
		w.sending = true
		go w.run()
	}
	interrupted = w.await(ctx, func() bool { return step.buffering || step.rejected != nil })
	if step.buffering {
		return nil
	}
	return cmp.Or(interrupted, step.rejected)
}

// add extends the stream's last batch if it can. Precondition: mu is held.
func (w *Writer) add(key Key, value []byte) {
	w.appended++
	w.bytes += len(value) + 1
	for i, b := range slices.Backward(w.buffer) {
		if b.Key == key {
			b.Values[len(b.Values)-1] = ','
			w.buffer[i].Values = append(append(b.Values, value...), ']')
			return
		}
		if b.Name == key.Name {
			break
		}
	}
	w.buffer = append(w.buffer, Batch{key, slices.Concat([]byte("["), value, []byte("]"))})
}

// Reset prepares for the next step of a function.
func (w *Writer) Reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.step = new(stepState)
}

// Flush waits for the values that were appended so far, and returns nil if none of them is lost.
func (w *Writer) Flush(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	appended := w.appended
	if err := w.await(ctx, func() bool { return w.settled >= appended }); err != nil {
		return err
	}
	return w.step.lost
}

// await hurries the sender until done is true. Precondition: mu is held.
func (w *Writer) await(ctx context.Context, done func() bool) error {
	for !done() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		select {
		case w.hurry <- struct{}{}:
		default:
		}
		changed := w.changed
		w.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		w.mu.Lock()
	}
	return nil
}

// run sends requests until the buffer is empty.
func (w *Writer) run() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.buffer) > 0 {
		pause := time.Until(w.due)
		w.mu.Unlock()
		select {
		case <-time.After(pause):
		case <-w.hurry:
		}
		w.mu.Lock()
		w.sendBuffer()
	}
	w.sending = false
}

// sendBuffer sends what is buffered. Precondition: mu is held.
func (w *Writer) sendBuffer() {
	step := w.step
	upTo := w.appended
	r := Request{Sequence: w.sequence + 1, Batches: w.take()}
	w.due = time.Now().Add(Interval)
	err := w.sendUnlocked(r)
	if step.buffering && errors.Is(err, w.errFull) {
		step.rejected = err
		r.Overflow = true
		err = w.sendUnlocked(r)
	}
	if err != nil {
		step.rejected = err
		if step.buffering {
			step.lost = err
		}
		w.settled = w.appended
		w.take() // later values would follow a gap
		return
	}
	step.buffering = true
	w.sequence = r.Sequence
	w.settled = upTo
	w.notify()
}

func (w *Writer) sendUnlocked(r Request) error {
	w.mu.Unlock()
	defer w.mu.Lock()
	return w.send(r)
}

func (w *Writer) take() []Batch {
	batches := w.buffer
	w.buffer = nil
	w.bytes = 0
	w.notify()
	return batches
}

func (w *Writer) notify() {
	close(w.changed)
	w.changed = make(chan struct{})
}
