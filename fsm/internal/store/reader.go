package store

import (
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/record"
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
		return Snapshot{Reader: Reader{readers: s.Readers}}, err
	}
	if err := s.AwaitCommit(); err != nil {
		s.Readers.Leave()
		return Snapshot{Reader: s.Reader()}, err
	}
	snapshot := pebbleOf(s).NewSnapshot()
	return Snapshot{Reader{pebbleSource{snapshot}, s.Readers}, snapshot}, nil
}

// Close releases the snapshot and ends its read.
func (s Snapshot) Close() error {
	if s.snapshot == nil {
		return nil
	}
	defer s.readers.Leave()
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
		r.readers.abortIfClosing()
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
	return abortingIterator{r.iterate(low, high), r.readers}
}

func (r Reader) iterate(low, high []byte) Iterator {
	r.readers.abortIfClosing()
	it, err := r.from.iterate(low, high)
	record.Must(err)
	return it
}

// abortingIterator keeps a scan of millions of keys from delaying Close.
type abortingIterator struct {
	Iterator
	readers *Readers
}

func (i abortingIterator) Next() bool {
	i.readers.abortIfClosing()
	return i.Iterator.Next()
}

func (i abortingIterator) Prev() bool {
	i.readers.abortIfClosing()
	return i.Iterator.Prev()
}
