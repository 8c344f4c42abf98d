// Package store keeps the state machine's keys in Pebble: it buffers writes, serves concurrent
// readers, paces flushes and compactions, reclaims space, and hashes, streams and restores the
// whole key space. It knows nothing of jobs.
//
// Pebble's own log is disabled, because the Raft log has every write since the last Flush.
//
// No type of package pebble is reachable from this package's exported types. The compiler
// instantiates every generic type that is reachable from a package's imports, which for Pebble
// takes seconds in each package.
package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// ErrClosed is the error of every read that begins, or is under way, when the store closes.
var ErrClosed = pebble.ErrClosed

// Store is an open Pebble database. One goroutine at a time writes; any may read between
// Readers.Enter and Readers.Leave.
type Store struct {
	Readers *Readers

	db        any // *pebble.DB: see pebbleOf and the package comment
	opts      Options
	health    *health
	pacer     *pacer
	hashes    hashQueue
	reclaimer reclaimer

	backpressure *backpressure
	writing      atomic.Pointer[Write] // the commit that is under way or has failed, or nil
	writerWaits  atomic.Bool

	rare     *rareKeys
	keysRead atomic.Uint64

	open context.Context // done when Close begins
	shut context.CancelFunc
}

func pebbleOf(s *Store) *pebble.DB { return s.db.(*pebble.DB) }

// Open opens the store in dir, or creates it.
func Open(fs vfs.FS, dir string, o Options) (*Store, error) {
	s, _, err := open(fs, dir, o, true)
	return s, err
}

// open opens a store. If live is false, as during a restore, a background error is returned by
// Flush and is not fatal.
func open(fs vfs.FS, dir string, o Options, live bool) (*Store, *pebble.Options, error) {
	h := newHealth()
	fs = fatalDirSync{FS: fs, health: h, onFatal: o.OnFatal} // before the default, which panics
	o.setDefaults()
	s := &Store{Readers: newReaders(), opts: o, health: h, backpressure: newBackpressure()}
	s.rare = newRareKeys()
	s.health.live.Store(live)
	s.pacer = &pacer{FS: fs, sleep: o.Sleep, uptime: o.Uptime, memtable: min(memtableSize(fs, dir), o.MemtableBytes)}
	po := pebbleOptions(s.pacer, &s.opts, s.health, s.backpressure)
	defer releaseCaches(po)
	db, err := pebble.Open(dir, po)
	if err != nil {
		return nil, nil, fmt.Errorf("fsm: open the state in %s: %w", dir, err)
	}
	s.db = db
	s.open, s.shut = context.WithCancel(context.Background())
	return s, po, nil
}

// ReadClosed returns the value of a key in a store that is not open, or nil. It changes nothing.
func ReadClosed(fs vfs.FS, dir string, key []byte) (value []byte, err error) {
	defer record.Catch(&err)
	o := Options{Logger: slog.New(slog.DiscardHandler)}
	o.setDefaults()
	po := pebbleOptions(&pacer{FS: fs, memtable: o.MemtableBytes}, &o, newHealth(), newBackpressure())
	defer releaseCaches(po)
	po.ReadOnly = true
	db, err := pebble.Open(dir, po)
	if err != nil {
		return nil, fmt.Errorf("fsm: read the state in %s: %w", dir, err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return Reader{from: pebbleSource{db}}.Get(key), nil
}

// Flush makes every commit durable, or returns the first background error, since Pebble itself
// retries a failed flush forever. The caller must have called Readers.Enter.
func (s *Store) Flush() error {
	if err := s.AwaitCommit(); err != nil {
		return err
	}
	done, err := pebbleOf(s).AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-done:
	case <-s.health.failed:
	}
	return s.health.firstError()
}

// CommittedBytes is the size of all batches since the store was opened.
func (s *Store) CommittedBytes() uint64 { return s.pacer.written.Load() }

// TableWrites counts the completed writes to tables. A growing count shows that the disk is not
// hung.
func (s *Store) TableWrites() uint64 { return s.pacer.writes.Load() }

// DiskBytes is the approximate size of all files of the store, or 0 when it is closed.
func (s *Store) DiskBytes() uint64 {
	if s.Readers.Enter() != nil {
		return 0
	}
	defer s.Readers.Leave()
	return pebbleOf(s).Metrics().DiskSpaceUsage()
}

// BeginClose stops Reclaim and the pauses of background work, so that a last Flush is quick.
func (s *Store) BeginClose() {
	s.pacer.closing.Store(true)
	s.shut()
}

// Close ends every read at its next step, waits for the readers to leave, and closes the store.
// What was not flushed is lost.
func (s *Store) Close() error {
	s.BeginClose()
	s.Readers.close()
	_ = s.AwaitCommit() // its caller has the error
	return pebbleOf(s).Close()
}
