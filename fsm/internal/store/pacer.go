package store

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// paceBytes is how much of a table is written between two pauses.
	paceBytes = 32 << 10
	// paceFactor is the length of a pause relative to the work before it, so that flushes and
	// compactions each use a third of a CPU.
	paceFactor = 2
	maxPause   = 20 * time.Millisecond
	// maxDebt is the size of level 0 above which pacing stops: about the output of eight memtables.
	// Commits block only later, at maxSublevels.
	maxDebt = 256 << 20
)

// pacer is a file system that slows down flushes and compactions in favor of client requests.
//
// All replicas fill a memtable at the same moment. Flushing it at full speed occupies their CPUs
// for some tenths of a second, and delays every submission, grant and report in that time. With
// pauses the same work takes three times as long. A store that falls behind, or is closing, does
// not pause.
type pacer struct {
	vfs.FS
	sleep     func(time.Duration)  // nil: no pauses
	uptime    func() time.Duration // monotonic
	memtable  int64                // size in bytes
	unflushed atomic.Int64         // bytes committed since the last flush began
	debt      atomic.Int64         // bytes flushed to level 0 and not yet compacted
	closing   atomic.Bool
	skipped   atomic.Int64  // obsolete entries that scans passed since the last flush began
	writes    atomic.Uint64 // completed writes to tables
	written   atomic.Uint64 // bytes committed in all
	room      compactionRoom
}

func (p *pacer) wrote(bytes int) {
	p.unflushed.Add(int64(bytes))
	p.written.Add(uint64(bytes))
}

// repay lowers the debt, but not below zero: tables from before Open were never counted.
func (p *pacer) repay(bytes int64) {
	for {
		old := p.debt.Load()
		if p.debt.CompareAndSwap(old, max(old-bytes, 0)) {
			return
		}
	}
}

// urgent reports whether writes would soon stall, or the store is closing.
func (p *pacer) urgent() bool {
	return p.unflushed.Load() > p.memtable*3/4 || p.debt.Load() > maxDebt || p.closing.Load()
}

func (p *pacer) Unwrap() vfs.FS { return p.FS }

func (p *pacer) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionWrites && p.room.aborted.Swap(false) && p.sleep != nil && !p.closing.Load() {
		p.sleep(abortedPause)
	}
	f, err := p.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	paced := &pacedFile{File: newBufferedTable(f), pacer: p, name: name, compaction: category == compactionWrites}
	if p.sleep != nil {
		paced.resumed = p.uptime()
	}
	return paced, nil
}

// pacedFile is a table that one goroutine is writing.
type pacedFile struct {
	vfs.File
	pacer      *pacer
	name       string
	compaction bool          // false for a flush
	bytes      int           // since the last pause
	resumed    time.Duration // when that pause ended
}

func (f *pacedFile) Write(b []byte) (int, error) {
	p := f.pacer
	if f.compaction {
		if err := p.room.use(p.FS, f.name, len(b)); err != nil {
			return 0, err
		}
	}
	f.bytes += len(b)
	if p.sleep != nil && f.bytes >= paceBytes {
		f.bytes = 0
		if !p.urgent() {
			p.sleep(min(paceFactor*(p.uptime()-f.resumed), maxPause))
		}
		f.resumed = p.uptime()
	}
	n, err := f.File.Write(b)
	p.writes.Add(1)
	return n, err
}
