package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Inserting a buffer into the memtable is a third of the state machine's work. So a commit has two
// parts. BeginCommit is cheap, and from then on every read sees the changes. Write.Finish inserts
// them, and may run while the state machine applies the next entries.
//
// In between, a lookup finds a changed key in the Write. An iterator waits for the Write only if its
// range has a changed key, which is rare: queues are read ahead of where they are written.

// Write is a commit whose changes may not have reached Pebble yet.
type Write struct {
	store   *Store
	ranges  [][2][]byte
	changes func() []*Change // in key order

	done chan struct{}
	err  error // set before done is closed
}

// Commit writes a buffer atomically. It waits for the disk only if flushes or compactions are
// behind.
func (s *Store) Commit(b *Buffer) error {
	w, err := s.BeginCommit(b)
	if err != nil {
		return err
	}
	return w.Finish()
}

// BeginCommit waits for the previous commit, and makes a buffer's changes visible. The caller must
// reset the buffer before it writes to it again, and must call Finish.
func (s *Store) BeginCommit(b *Buffer) (*Write, error) {
	if err := s.AwaitCommit(); err != nil {
		return nil, err
	}
	order := b.order
	w := &Write{store: s, ranges: b.ranges, changes: sync.OnceValue(func() []*Change { return sortChanges(order) }), done: make(chan struct{})}
	s.writing.Store(w)
	return w, nil
}

// AwaitCommit waits until Pebble has every commit that has begun. Once a commit has failed, it
// returns that error, and so does every read.
func (s *Store) AwaitCommit() error { return s.writing.Load().wait() }

func (w *Write) wait() error {
	if w == nil {
		return nil
	}
	<-w.done
	return w.err
}

// sortChanges returns the last change of each key that needs a write, in key order. That is also the
// cheapest order for the memtable, which searches from the previous insertion.
func sortChanges(order []*Change) []*Change {
	// Grouping by the first byte leaves runs that are mostly sorted already.
	var ends [256]int
	for _, c := range order {
		if c.NeedsWrite() {
			ends[c.Key[0]]++
		}
	}
	total := 0
	for tag, n := range ends {
		ends[tag], total = total, total+n
	}
	sorted := make([]*Change, total)
	for _, c := range order {
		if c.NeedsWrite() {
			sorted[ends[c.Key[0]]] = c
			ends[c.Key[0]]++
		}
	}
	start := 0
	for _, end := range ends {
		slices.SortFunc(sorted[start:end], func(a, b *Change) int {
			if order := strings.Compare(a.Key, b.Key); order != 0 {
				return order
			}
			return cmp.Compare(b.position, a.position)
		})
		start = end
	}
	return slices.CompactFunc(sorted, func(a, b *Change) bool { return a.Key == b.Key })
}

// retainedBatchBytes is the largest batch whose memory is reused. Pebble's default of 1 MiB is just
// below the size of a full buffer, so each commit would grow a new batch by doubling.
const retainedBatchBytes = 4 << 20

var errInterrupted = errors.New("fsm: write: it was interrupted by a panic")

// Finish writes the changes to Pebble.
func (w *Write) Finish() error {
	defer close(w.done)
	w.err = errInterrupted
	if w.err = w.insert(); w.err == nil {
		w.store.writing.Store(nil)
	}
	return w.err
}

func (w *Write) insert() (err error) {
	defer record.Catch(&err)
	s := w.store
	s.awaitCompactions()
	changes, size := w.changes(), 0
	for _, c := range changes {
		size += len(c.Key) + len(c.Value) + 8
	}
	batch := pebbleOf(s).NewBatch(pebble.WithMaxRetainedSizeBytes(retainedBatchBytes), pebble.WithInitialSizeBytes(size+64))
	for _, r := range w.ranges {
		record.Must(batch.DeleteRange(r[0], r[1], nil))
	}
	var key []byte
	for _, c := range changes {
		if key = append(key[:0], c.Key...); c.Deleted {
			record.Must(batch.Delete(key, nil))
		} else {
			record.Must(batch.Set(key, c.Value, nil))
		}
	}
	s.rare.note(changes)
	s.pacer.wrote(batch.Len())
	if err := batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("fsm: write: %w", err)
	}
	return batch.Close()
}

// settled reports whether reads must wait for the write, instead of looking at its changes: because
// it is over anyway, or because it deletes ranges.
func (w *Write) settled() bool {
	if w == nil || len(w.ranges) > 0 {
		return true
	}
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

// first returns the first change whose key is not below low, or nil.
func (w *Write) first(low []byte) *Change {
	changes := w.changes()
	i, _ := slices.BinarySearchFunc(changes, low, func(c *Change, key []byte) int {
		if c.Key < string(key) {
			return -1
		}
		return 1
	})
	if i == len(changes) {
		return nil
	}
	return changes[i]
}

// latest is the source that sees every commit that has begun.
type latest struct {
	s      *Store
	writer bool // see WriterWaits
}

func (l latest) await(w *Write) error {
	if w != nil && l.writer {
		l.s.writerWaits.Store(true)
		defer l.s.writerWaits.Store(false)
	}
	return w.wait()
}

// WriterWaits reports whether a read through WriterReader is waiting for a commit. If that lasts, the
// disk is stuck, and not the code that reads.
func (s *Store) WriterWaits() bool { return s.writerWaits.Load() }

func (l latest) get(key []byte) ([]byte, io.Closer, error) {
	if w := l.s.writing.Load(); w.settled() {
		if err := l.await(w); err != nil {
			return nil, nil, err
		}
	} else if c := w.first(key); c != nil && c.Key == string(key) {
		if c.Deleted {
			return nil, nil, pebble.ErrNotFound
		}
		return c.Value, io.NopCloser(nil), nil
	}
	return pebbleOf(l.s).Get(key)
}

func (l latest) iterate(low, high []byte) (Iterator, error) {
	w := l.s.writing.Load()
	wait := w.settled()
	if !wait {
		c := w.first(low)
		wait = c != nil && (high == nil || c.Key < string(high))
	}
	if wait {
		if err := l.await(w); err != nil {
			return nil, err
		}
	}
	return pebbleSource{pebbleOf(l.s)}.iterate(low, high)
}
