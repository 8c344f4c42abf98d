package kernel

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/fanfold/fanfold/fsm/internal/reclaim"
	"github.com/fanfold/fanfold/fsm/record"
)

// Exit codes of a node that cannot go on (docs/errors.md).
const (
	ExitStateStore = 72
	ExitVersion    = 73
	ExitCorruption = 75
)

// ExitCode is the exit code that an error of Apply, Flush or SetConfiguration ends the process with.
func ExitCode(err error) int {
	switch {
	case errors.Is(err, record.ErrFormat): // of a newer version of the program: starting again would not help
		return ExitVersion
	case pebble.IsCorruptionError(err):
		return ExitCorruption
	}
	return ExitStateStore
}

const memtableBytes = 64 << 20

func openPebble(fs *pace, dir string, o *Options, h *health) (*pebble.DB, *pebble.Options, error) {
	po := storeOptions(fs, o, h)
	defer po.Cache.Unref()
	db, err := pebble.Open(dir, po)
	return db, po, err
}

func storeOptions(fs *pace, o *Options, h *health) *pebble.Options {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = int64(o.Scaled(224 << 20))
	}
	if o.OnFatal == nil {
		o.OnFatal = func(code int, reason string) { panic(fmt.Sprintf("fsm: exit %d: %s", code, reason)) }
	}
	if o.Background == nil {
		o.Background = func(f func()) { f() }
	}
	log := storeLog{o, fs, h}
	po := &pebble.Options{
		FS:                          markerLast{fs},
		Cache:                       pebble.NewCache(o.CacheBytes),
		DisableWAL:                  true, // docs/decisions/0038-what-the-state-writes.md
		FormatMajorVersion:          pebble.FormatTableFormatV6,
		MemTableSize:                uint64(fs.memtableBytes()), // most tasks are submitted and done within one, and reach the disk once
		MemTableStopWritesThreshold: 3,
		L0CompactionThreshold:       8, // merges begin at four layers: a merge of more layers drops more of what is written and deleted soon after
		L0StopWritesThreshold:       24,
		MaxOpenFiles:                1000,
		Logger:                      log,
		EventListener:               log.events(),
	}
	// Half of what is flushed are tombstones, of places in lanes and of leases; merges that are due anyway remove them, and no iterator
	// walks over them (docs/decisions/0007-lanes-with-a-window.md). To merge tables for their sake costs more than it saves.
	// Reclaim returns the space of deleted jobs instead.
	po.Experimental.TombstoneDenseCompactionThreshold = -1
	// Most look-ups ask for a key that is not there (is this job new?): the filter answers without a block.
	po.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	po.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	po.Levels[1].Compression = func() *sstable.CompressionProfile { return sstable.FastestCompression }
	if o.Still {
		po.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	}
	po.EnsureDefaults()
	return po
}

// storeLog passes Pebble's messages on, and ends the process where the library would: a store that
// cannot write must not stay in the cluster.
type storeLog struct {
	o      *Options
	pace   *pace
	health *health
}

func (l storeLog) Infof(string, ...any) {} // routine: flushes and compactions

func (l storeLog) Errorf(format string, args ...any) {
	l.o.Logger.Error("state store", "err", fmt.Sprintf(format, args...))
}

// Fatalf returns only while the store is built: what Pebble does then ends with the error.
func (l storeLog) Fatalf(format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	err := errors.New(reason)
	for _, a := range args {
		if cause, ok := a.(error); ok {
			err = cause
		}
	}
	if l.fail(ExitStateStore, reason, err) {
		panic("fsm: state store: " + reason)
	}
}

// fail ends the process, unless the store is only being built.
func (l storeLog) fail(code int, reason string, err error) (fatal bool) {
	if fatal = l.health.fail(err); fatal {
		l.o.OnFatal(code, reason)
	}
	return fatal
}

func (l storeLog) events() *pebble.EventListener {
	return &pebble.EventListener{
		FlushBegin:      func(pebble.FlushInfo) { l.pace.fresh.Store(0); l.pace.skipped.Store(0) },
		FlushEnd:        func(i pebble.FlushInfo) { l.pace.flushed(i.Output) },
		CompactionBegin: func(pebble.CompactionInfo) { l.pace.room.written.Store(0) },
		CompactionEnd:   func(i pebble.CompactionInfo) { l.pace.merged(i) },
		// A failed flush is retried by Pebble for ever while writes go on and then stall (pebble #6139,
		// #270). The log has everything, so the safe way is to stop and begin again from it.
		BackgroundError: func(err error) {
			if !errors.Is(err, pebble.ErrClosed) && !errors.Is(err, reclaim.ErrNoRoom) {
				l.fail(ExitStateStore, err.Error(), err)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			l.fail(ExitCorruption, i.String(), errors.New(i.String()))
		},
	}
}

// health is what a store has met in the background, where nobody waits for an error. That ends the process, unless the store is only being built:
// a node that has no room for a received state goes on with the one that it has.
type health struct {
	live atomic.Bool
	once sync.Once
	bad  chan struct{} // closed at the first fault
	err  error         // that fault
}

func newHealth() *health { return &health{bad: make(chan struct{})} }

func (h *health) fail(err error) (fatal bool) {
	h.once.Do(func() { h.err = err; close(h.bad) })
	return h.live.Load()
}

// flush writes everything to the disk, or returns the first fault: Pebble tries a flush that has failed again for ever.
func (h *health) flush(db *pebble.DB) error {
	done, err := db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-done:
	case <-h.bad:
	}
	select {
	case <-h.bad:
		return h.err
	default:
		return nil
	}
}
