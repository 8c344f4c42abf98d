package kernel

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	pacePiece = 32 << 10 // bytes of a table that are written between two pauses
	// paceRest is how long a pause is, as a multiple of the time that the piece before it took: flushes, and merges, have a
	// third of a processor each.
	paceRest = 2
	paceMost = 20 * time.Millisecond // a pause, however long the piece took
	// paceDebt is from how many bytes of level 0 on merges make no pauses: about as much as eight memtables leave there. Writers are
	// stopped at 24 layers.
	paceDebt = 256 << 20
)

// pace makes Pebble's flushes and merges give way to what clients wait for.
//
// A memtable of 64 MiB is written in one go, by replicas that have applied the same entries at the same moment: for
// some tenths of a second that keeps the processors busy, and every task that is on its way pays for it at each of its
// stations. With pauses the same work takes three times as long. A store that falls behind (a memtable fills up while
// others are flushed, or level 0 grows), or whose end is waited for, makes none.
type pace struct {
	vfs.FS
	sleep    func(time.Duration)  // nil: no pauses
	uptime   func() time.Duration // a clock that does not go back
	fresh    atomic.Int64         // bytes that were written since the last flush began
	debt     atomic.Int64         // bytes in level 0 that were flushed since the store was opened
	closing  atomic.Bool          // somebody waits for the store's end
	skipped  atomic.Int64         // tombstones and old versions that Apply has stepped over since a flush began
	writes   atomic.Uint64        // to tables, that have returned
	written  atomic.Uint64        // bytes, to memtables
	memtable int64                // its size; 0: memtableBytes
	room     compactionRoom
}

func (p *pace) memtableBytes() int64 { return cmp.Or(p.memtable, memtableBytes) }

// wrote notes what goes into a memtable.
func (p *pace) wrote(bytes int) {
	p.fresh.Add(int64(bytes))
	p.written.Add(uint64(bytes))
}

func (p *pace) flushed(tables []pebble.TableInfo) { p.debt.Add(sizeOf(tables)) }

func (p *pace) merged(i pebble.CompactionInfo) {
	for _, l := range i.Input {
		if l.Level == 0 && i.Err == nil {
			lower(&p.debt, sizeOf(l.Tables))
		}
	}
}

func sizeOf(tables []pebble.TableInfo) (bytes int64) {
	for _, t := range tables {
		bytes += int64(t.Size)
	}
	return bytes
}

// lower takes n away, down to zero.
func lower(v *atomic.Int64, n int64) {
	for {
		old := v.Load()
		if v.CompareAndSwap(old, max(old-n, 0)) {
			return
		}
	}
}

// behind reports whether writers would soon wait for the store, or somebody waits for its end.
func (p *pace) behind() bool {
	return p.fresh.Load() > p.memtableBytes()*3/4 || p.debt.Load() > paceDebt || p.closing.Load()
}

func (p *pace) Unwrap() vfs.FS { return p.FS }

func (p *pace) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionWrites && p.room.aborted.Swap(false) && p.sleep != nil && !p.closing.Load() {
		p.sleep(abortedPause)
	}
	f, err := p.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	paced := &pacedFile{File: f, pace: p, name: name, compaction: category == compactionWrites}
	if p.sleep != nil {
		paced.began = p.uptime()
	}
	return paced, nil
}

// pacedFile is a table that is being written, by one goroutine.
type pacedFile struct {
	vfs.File
	pace       *pace
	name       string
	compaction bool          // and not a flush
	since      int           // bytes since the last pause
	began      time.Duration // when that pause was over
}

func (f *pacedFile) Write(b []byte) (int, error) {
	if f.compaction {
		if err := f.pace.room.use(f.pace.FS, f.name, len(b)); err != nil {
			return 0, err
		}
	}
	if f.since += len(b); f.pace.sleep != nil && f.since >= pacePiece {
		f.since = 0
		if !f.pace.behind() {
			f.pace.sleep(min(paceRest*(f.pace.uptime()-f.began), paceMost))
		}
		f.began = f.pace.uptime()
	}
	n, err := f.File.Write(b)
	f.pace.writes.Add(1)
	return n, err
}
