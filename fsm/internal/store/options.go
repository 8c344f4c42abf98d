package store

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// The sizes that apply when memory is ample.
const (
	DefaultCacheBytes    = 224 << 20
	DefaultMemtableBytes = 64 << 20
)

const defaultOpenTables = 1000

// Options configure a Store. Every field may be zero.
type Options struct {
	Logger *slog.Logger
	// CacheBytes limits the block cache and the memtables together.
	CacheBytes int64
	// MemtableBytes is the size of one memtable. A small disk lowers it.
	MemtableBytes int64
	// OpenTables limits the tables that stay open while nothing reads them.
	OpenTables int
	// NoPeriodicWork starts compactions only after writes, for tests under virtual time.
	NoPeriodicWork bool
	// OnFatal ends the process when the store cannot continue. The default panics.
	OnFatal func(exitCode int, reason string)
	// Sleep and Uptime pace flushes and compactions. Without them there are no pauses.
	Sleep  func(time.Duration)
	Uptime func() time.Duration
	// Background runs hashing concurrently. By default it runs in the caller.
	Background func(func())
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.CacheBytes = cmp.Or(o.CacheBytes, DefaultCacheBytes)
	o.MemtableBytes = cmp.Or(o.MemtableBytes, DefaultMemtableBytes)
	if o.OnFatal == nil {
		o.OnFatal = PanicOnFatal
	}
	if o.Background == nil {
		o.Background = func(f func()) { f() }
	}
}

// PanicOnFatal is the default of Options.OnFatal.
func PanicOnFatal(exitCode int, reason string) {
	panic(fmt.Sprintf("fsm: exit %d: %s", exitCode, reason))
}

// pebbleOptions returns options with new caches, which the caller must release with releaseCaches.
func pebbleOptions(p *pacer, o *Options, h *health, b *backpressure) *pebble.Options {
	log := eventLog{o, h}
	po := &pebble.Options{
		FS:                 markerLast{p},
		Cache:              pebble.NewCache(o.CacheBytes),
		FileCache:          newFileCache(cmp.Or(o.OpenTables, defaultOpenTables)),
		DisableWAL:         true,
		FormatMajorVersion: pebble.FormatTableFormatV6,
		// Most tasks are submitted and finished within one memtable, and so reach the disk once.
		MemTableSize:                uint64(p.memtable),
		MemTableStopWritesThreshold: 3,
		// Pebble compacts level 0 when its sublevels reach half of this threshold. Waiting for more
		// sublevels lets a compaction drop more of the short-lived keys.
		L0CompactionThreshold: 8,
		L0StopWritesThreshold: math.MaxInt32, // see backpressure
		Logger:                log,
		EventListener:         eventListener(p, b, log),
	}
	// Half of a flush is tombstones. Regular compactions remove them and no hot iterator passes
	// over them, so compacting for their sake costs more than it saves. Reclaim frees the space of
	// large deletions instead.
	po.Experimental.TombstoneDenseCompactionThreshold = -1
	// Most lookups are for absent keys, which the filter answers without reading a block. Get ignores
	// it in the last level. An iterator with UseL6Filters finds a key absent there four times as fast.
	// But it takes a seventh longer for recent keys, and nearly twice as long for present ones once the
	// filters exceed the cache.
	po.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	po.Levels[0].Compression = func() *sstable.CompressionProfile { return sstable.NoCompression }
	po.Levels[1].Compression = func() *sstable.CompressionProfile { return sstable.FastestCompression }
	if o.NoPeriodicWork {
		po.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	}
	po.EnsureDefaults()
	return po
}

// newFileCache replaces Pebble's own, which keeps at least 64 tables open.
func newFileCache(tables int) *pebble.FileCache {
	const tablesPerShard = 64
	return pebble.NewFileCache(min(runtime.GOMAXPROCS(0), 1+tables/tablesPerShard), tables)
}

func releaseCaches(po *pebble.Options) {
	po.Cache.Unref()
	po.FileCache.Unref()
}
