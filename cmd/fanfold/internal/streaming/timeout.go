package streaming

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// minExcused is how long a read of a process's input, or a write of its output, must take to count
// as a wait for the store.
const minExcused = time.Second

// timeout implements --timeout for one process. It leaves out the waits for the store, which would
// otherwise use up the attempts that are meant for the user's command.
type timeout struct {
	in  io.Reader
	out io.Writer

	mu sync.Mutex
	// reading and writing are the starts of the calls in progress, or zero.
	reading, writing time.Time
	excused          time.Duration // in finished calls
}

// start returns a context that ends when the process has run for limit.
func (t *timeout) start(ctx context.Context, limit time.Duration) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	deadline := time.Now().Add(limit)
	go func() {
		for left := limit; left > 0; left = time.Until(deadline) + t.waited() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(left):
			}
			if t.isWaiting() { // little may be left, and stay so: do not spin
				time.Sleep(minExcused)
			}
		}
		cancel(fmt.Errorf("timed out after %v", limit))
	}()
	return ctx, func() { cancel(nil) }
}

// waitSince returns the duration of a call if it counts as a wait, and otherwise 0.
func waitSince(began time.Time) time.Duration {
	if began.IsZero() || time.Since(began) < minExcused {
		return 0
	}
	return time.Since(began)
}

func (t *timeout) isWaiting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return waitSince(t.reading)+waitSince(t.writing) > 0
}

func (t *timeout) waited() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.excused + waitSince(t.reading) + waitSince(t.writing)
}

// measure records a call in *began, until done is called.
func (t *timeout) measure(began *time.Time) (done func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	*began = time.Now()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.excused += waitSince(*began)
		*began = time.Time{}
	}
}

func (t *timeout) Read(b []byte) (int, error) {
	defer t.measure(&t.reading)()
	return t.in.Read(b)
}

func (t *timeout) Write(b []byte) (int, error) {
	defer t.measure(&t.writing)()
	return t.out.Write(b)
}
