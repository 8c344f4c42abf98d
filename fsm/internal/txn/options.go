package txn

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// Options configure a kernel.Machine. The zero value of each field means its default.
type Options struct {
	// Logger receives the store's events. The default is slog.Default().
	Logger *slog.Logger
	// CacheBytes limits Pebble's block cache and its two or three memtables of 64 MiB together. The
	// default is 224 MiB; below 160 MiB little is left for blocks.
	CacheBytes int64
	// MemoryBytes is the memory limit of the process; 0 means none. Below 2 GiB, the memtables and
	// the default sizes of all caches shrink in proportion.
	MemoryBytes int64
	// OpenTables limits the files that the store keeps open. The default is 1,000.
	OpenTables int
	// Still disables the store's periodic work, so that compactions start only after writes. It is
	// for tests under virtual time.
	Still bool
	// LazyExpiry lets Result.NextDueMS be up to 100 ms late for timers that only delete something,
	// so that they can share a log entry with other work.
	LazyExpiry bool
	// CheckInvariants reads the whole state after each Apply and panics if it is inconsistent.
	// With Still, it skips most of a long run of entries that have no command.
	CheckInvariants bool
	// OnFatal ends the process when the store cannot continue. The default panics.
	OnFatal func(code int, reason string)
	// OnCommand, for tests, is called before each command runs, and with nil before a timer fires.
	OnCommand func(*fsmpb.Command)
	// AfterOperation lets tests inject a bug. It is called at the end of each command, timer and
	// grant, and before each part of a quarantine, with the operation's name as in Incident. job
	// and workflow are empty if the operation concerns no job.
	AfterOperation func(operation string, job record.JobID, workflow string)
	// OnIncident is called by Apply for each internal error that it has isolated, after it has
	// logged it. In a test binary Apply isolates errors only if this is set, and panics otherwise.
	OnIncident func(Incident)
	// ConfirmIncidents is called by Apply with the internal errors of one entry, before any reader
	// can see the entry. It may block, and should then call alive, which counts as progress of
	// Apply. If it returns an error, Apply undoes the entry and returns that error.
	ConfirmIncidents func(incidents []Incident, alive func()) error
	// OnHash receives the result of a HashState command, through Background.
	OnHash func(HashResult)
	// OnRangeHash is OnHash for a command that asks for one key range. next is the key at which the
	// following range starts, or nil after the last range.
	OnRangeHash func(r HashResult, next []byte)
	// OnFull asks another goroutine to call kernel.Machine.Settle, which commits, because the write
	// buffer is full. It must not block. By default Apply commits before it returns.
	OnFull func()
	// Sleep lets flushes and compactions pause in favor of client requests. It requires Uptime.
	Sleep func(time.Duration)
	// Uptime is a monotonic clock. It only determines the length of those pauses, and never affects
	// the state.
	Uptime func() time.Duration
	// Background runs a hash computation concurrently with Apply and Restore. By default they
	// compute hashes synchronously.
	Background func(func())
}

// ampleMemory is the memory limit from which caches and buffers have their full size.
const ampleMemory = 2 << 30

// Scaled returns the size of a cache or buffer under MemoryBytes, given its full size.
func (o *Options) Scaled(full int) int {
	if o.MemoryBytes <= 0 || o.MemoryBytes >= ampleMemory {
		return full
	}
	return int(int64(full) * max(o.MemoryBytes, ampleMemory/32) / ampleMemory)
}

// SetDefaults fills in the zero fields, and returns the options of the store.
func (o *Options) SetDefaults() store.Options {
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.CacheBytes = cmp.Or(o.CacheBytes, int64(o.Scaled(store.DefaultCacheBytes)))
	onFatal := o.OnFatal // without one, the store returns an error where it can
	if o.OnFatal == nil {
		o.OnFatal = store.PanicOnFatal
	}
	return store.Options{
		Logger: o.Logger, CacheBytes: o.CacheBytes, MemtableBytes: int64(o.Scaled(store.DefaultMemtableBytes)),
		OpenTables:     o.OpenTables,
		NoPeriodicWork: o.Still, OnFatal: onFatal, Sleep: o.Sleep, Uptime: o.Uptime, Background: o.Background,
	}
}
