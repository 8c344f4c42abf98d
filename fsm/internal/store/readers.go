package store

import (
	"math"
	"sync/atomic"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Readers counts the goroutines that read concurrently with the writer, because Pebble exits the
// process if it is closed during a read. Enter and Leave cost one atomic addition each, since every
// dispatched task reads its input. A reader that arrives during Close is rejected and not blocked,
// because it may already be inside another read.
type Readers struct {
	count atomic.Int64  // negative once the store is closing
	empty chan struct{} // signaled when the last reader leaves a closing store
}

// closing is added to the count when the store starts to close.
const closing = math.MinInt64 / 2

func newReaders() *Readers { return &Readers{empty: make(chan struct{}, 1)} }

// Enter begins a read, which the caller must end with Leave, or returns ErrClosed.
func (r *Readers) Enter() error {
	if r.count.Add(1) > 0 {
		return nil
	}
	r.Leave()
	return ErrClosed
}

// Leave ends a read.
func (r *Readers) Leave() {
	if r.count.Add(-1) == closing {
		select {
		case r.empty <- struct{}{}:
		default:
		}
	}
}

// Count is the number of readers. It is negative once the store is closing.
func (r *Readers) Count() int64 { return r.count.Load() }

// close rejects new readers and waits for the others, which abort at their next step.
func (r *Readers) close() {
	if r.count.Add(closing) != closing {
		<-r.empty
	}
}

// abortIfClosing panics with ErrClosed when the store is closing. The writer has no Readers.
func (r *Readers) abortIfClosing() {
	if r != nil && r.count.Load() < 0 {
		panic(record.Fault{Err: ErrClosed})
	}
}
