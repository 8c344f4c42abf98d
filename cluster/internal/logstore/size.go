package logstore

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/wal"
)

// DefaultSizeLimit is the size limit of the log on a large disk.
const DefaultSizeLimit = 128 << 20

// SizeLimit returns the size limit of the log on the disk of dir.
func SizeLimit(fs vfs.FS, dir string) uint64 {
	disk, err := fs.GetDiskUsage(dir)
	if err != nil || disk.TotalBytes == 0 {
		return DefaultSizeLimit
	}
	return min(max(disk.TotalBytes/16, 1<<20), DefaultSizeLimit)
}

// SizeTracker limits the log by size. Raft counts only entries, and 20,480 of them may take 2 MB or
// 5 GB.
//
// At the limit, the node flushes its state and compacts the log to half of the limit.
type SizeTracker struct {
	limit    uint64
	full     chan struct{} // capacity 1
	appended atomic.Uint64 // bytes since the process started

	mu    sync.Mutex // guards what follows
	first uint64     // index of sizes[0]
	sizes []uint32   // of the entries since the last compaction
	total uint64
}

// NewSizeTracker tracks a log with the given size limit in bytes.
func NewSizeTracker(limit uint64) *SizeTracker {
	return &SizeTracker{limit: limit, full: make(chan struct{}, 1)}
}

// CountExisting counts the entries from first to last, which earlier processes have stored, and
// reports whether they reach the limit. It must be called before the first append. It stops at the
// limit, because the next compaction removes all older entries whatever their size.
func (b *SizeTracker) CountExisting(log raft.LogStore, first, last uint64) (full bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for index := last; index >= max(first, 1) && b.total < b.limit; index-- {
		size := entrySize(log, index)
		b.first = index
		b.sizes = append(b.sizes, uint32(size))
		b.total += uint64(size)
	}
	slices.Reverse(b.sizes)
	return b.total >= b.limit
}

func entrySize(log raft.LogStore, index uint64) int {
	if indexed, ok := log.(*wal.Log); ok {
		return indexed.EntrySize(index)
	}
	var entry raft.Log
	// A damaged entry stops the node only if Raft needs it.
	_ = catchFaults(func() error { return log.GetLog(index, &entry) })
	return len(entry.Data)
}

// Full receives a value when the log should be compacted.
func (b *SizeTracker) Full() <-chan struct{} { return b.full }

// stored counts new entries. Replaced entries count twice, which only makes compaction come early.
func (b *SizeTracker) stored(logs []*raft.Log) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range logs {
		if len(b.sizes) == 0 || l.Index != b.first+uint64(len(b.sizes)) {
			b.first, b.sizes = l.Index, b.sizes[:0]
		}
		b.sizes = append(b.sizes, uint32(len(l.Data)))
		b.total += uint64(len(l.Data))
		b.appended.Add(uint64(len(l.Data)))
	}
	if b.total >= b.limit {
		select {
		case b.full <- struct{}{}:
		default:
		}
	}
}

// Appended returns the bytes appended since the process started, or 0 for a nil tracker.
func (b *SizeTracker) Appended() uint64 {
	if b == nil {
		return 0
	}
	return b.appended.Load()
}

// Exceeds reports whether the entries after one index and up to another have more than the given
// size. It is false for a nil tracker.
func (b *SizeTracker) Exceeds(after, upTo, bytes uint64) bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var sum uint64
	for i := max(after+1, b.first); i <= upTo && i-b.first < uint64(len(b.sizes)) && sum <= bytes; i++ {
		sum += uint64(b.sizes[i-b.first])
	}
	return sum > bytes
}

// Trailing returns how many of the newest entries fit into half of the limit, at least 1, and from
// then on counts only those.
func (b *SizeTracker) Trailing() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	var kept uint64
	n := 0
	for n < len(b.sizes) && kept+uint64(b.sizes[len(b.sizes)-1-n]) <= b.limit/2 {
		kept += uint64(b.sizes[len(b.sizes)-1-n])
		n++
	}
	b.first += uint64(len(b.sizes) - n)
	b.sizes = append([]uint32(nil), b.sizes[len(b.sizes)-n:]...)
	b.total = kept
	return uint64(max(1, n))
}
