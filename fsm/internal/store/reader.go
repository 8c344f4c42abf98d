package store

import (
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Reader reads committed keys, either the latest or those of a snapshot. It reports errors by a
// panic with record.Fault.
type Reader struct {
	from    source
	readers *Readers // if nil, closing the store does not abort this reader
}

// Iterator is the part of Pebble's iterator that the state machine uses.
type Iterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Key() []byte
	Value() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}

// source hides pebble.Reader: see the package comment.
type source interface {
	get(key []byte) ([]byte, io.Closer, error)
	iterate(low, high []byte) (Iterator, error)
}

type pebbleSource struct{ r pebble.Reader }

func (p pebbleSource) get(key []byte) ([]byte, io.Closer, error) { return p.r.Get(key) }

func (p pebbleSource) iterate(low, high []byte) (Iterator, error) {
	return p.r.NewIter(&pebble.IterOptions{LowerBound: low, UpperBound: high})
}

// snapshotSource is the source of a Snapshot.
type snapshotSource struct {
	pebbleSource
	store    *Store
	version  uint64          // see package rarekeyindex
	caller   context.Context // nil: scans run to their end
	keysRead atomic.Uint64
}

func (s *snapshotSource) get(key []byte) ([]byte, io.Closer, error) {
	s.keysRead.Add(1)
	return s.pebbleSource.get(key)
}

// KeysRead counts the lookups and the steps of scans in the snapshots that have been closed.
func (s *Store) KeysRead() uint64 { return s.keysRead.Load() }

// StopWith makes the scans of a snapshot's readers fail with ctx's error once ctx is done.
func (r Reader) StopWith(ctx context.Context) {
	if s, ok := r.from.(*snapshotSource); ok {
		s.caller = ctx
	}
}

// step accounts for one key of a scan, and ends a scan that nobody waits for.
func (r Reader) step() {
	r.readers.abortIfClosing()
	if s, ok := r.from.(*snapshotSource); ok {
		s.keysRead.Add(1)
		if s.caller != nil {
			record.Must(s.caller.Err())
		}
	}
}

// WriterReader returns a reader for the goroutine that commits, which never runs concurrently with
// Close.
func (s *Store) WriterReader() Reader { return Reader{from: latest{s, true}} }

// Reader returns a reader for use between Readers.Enter and Readers.Leave.
func (s *Store) Reader() Reader { return Reader{latest{s, false}, s.Readers} }

// Snapshot is a consistent view of the store. It keeps deleted keys on disk until it is closed.
type Snapshot struct {
	Reader
	snapshot io.Closer // nil if the store was closed
}

// Snapshot opens a snapshot, which counts as a reader until it is closed. If the store is closed,
// or a commit has failed, it returns that error and a snapshot whose every read fails with it.
func (s *Store) Snapshot() (Snapshot, error) {
	if err := s.Readers.Enter(); err != nil {
		return Snapshot{readers: s.Readers}, err
	}
	version := s.rare.clock.Load() // before the wait, so that the snapshot has every commit up to it
	if err := s.AwaitCommit(); err != nil {
		s.Readers.Leave()
		return Snapshot{Reader: s.Reader()}, err
	}
	snapshot := pebbleOf(s).NewSnapshot()
	from := &snapshotSource{pebbleSource: pebbleSource{snapshot}, store: s, version: version}
	return Snapshot{Reader{from, s.Readers}, snapshot}, nil
}

// Close releases the snapshot and ends its read.
func (s Snapshot) Close() error {
	if s.snapshot == nil {
		return nil
	}
	defer s.readers.Leave()
	from := s.from.(*snapshotSource)
	from.store.keysRead.Add(from.keysRead.Load())
	return s.snapshot.Close()
}

// Uninterrupted returns a reader that Close waits for instead of aborting it.
func (r Reader) Uninterrupted() Reader { return Reader{from: r.from} }

// Borrow returns a value that is valid until the closer is closed. The closer is nil if the key is
// absent.
func (r Reader) Borrow(key []byte) ([]byte, io.Closer) {
	r.readers.abortIfClosing()
	value, closer, err := r.from.get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	record.Must(err)
	return value, closer
}

// Get returns a copy of a value, or nil if the key is absent.
func (r Reader) Get(key []byte) []byte {
	value, closer := r.Borrow(key)
	if closer == nil {
		return nil
	}
	value = append(make([]byte, 0, len(value)), value...)
	record.Must(closer.Close())
	return value
}

// Scan calls f for the keys in [low, high) in order, until f returns false. Key and value are valid
// only during the call. It returns how many tombstones and overwritten values it passed.
func (r Reader) Scan(low, high []byte, f func(key, value []byte) bool) (skipped int) {
	it := r.iterate(low, high).(*pebble.Iterator)
	defer func() { record.Must(it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		record.Must(err)
		if !f(it.Key(), value) {
			break
		}
		r.step()
	}
	record.Must(it.Error())
	steps := it.Stats().ForwardStepCount
	return max(steps[pebble.InternalIterCall]-steps[pebble.InterfaceCall], 0)
}

// Iter returns an iterator over the keys in [low, high). The caller must close it.
func (r Reader) Iter(low, high []byte) Iterator {
	if r.readers == nil {
		return r.iterate(low, high)
	}
	return abortingIterator{r.iterate(low, high), r}
}

func (r Reader) iterate(low, high []byte) Iterator {
	r.readers.abortIfClosing()
	it, err := r.from.iterate(low, high)
	record.Must(err)
	return it
}

// abortingIterator keeps a scan of millions of keys from delaying Close or outliving its caller.
type abortingIterator struct {
	Iterator
	reader Reader
}

func (i abortingIterator) SeekGE(key []byte) bool {
	i.reader.step()
	return i.Iterator.SeekGE(key)
}

func (i abortingIterator) Next() bool {
	i.reader.step()
	return i.Iterator.Next()
}

func (i abortingIterator) Prev() bool {
	i.reader.step()
	return i.Iterator.Prev()
}
