// Package proctuning adapts the operating system process to running a node: its memory limit,
// garbage collector, timer slack and huge pages, and its notifications to systemd.
//
// These settings affect the whole process. docs/decisions/process-tuning.md has the
// reasons for them.
package proctuning

import (
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cgroup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

const (
	// minMemory is the smallest value that --memory accepts.
	minMemory = 128 << 20
	// ampleMemory is the smallest memory limit at which a node trades memory for speed: it requests
	// huge pages, which round its memory use up, and lets malloc keep freed memory.
	ampleMemory = 1 << 30
	// binaryBytes estimates the resident pages of the executable and its libraries.
	binaryBytes = 64 << 20
)

// MemoryLimit returns the bytes that a node may use: the value of --memory, or else the limit of
// its cgroup. 0 means no limit.
func MemoryLimit(flag string) (int64, error) {
	switch flag {
	case "":
		return cgroup.MemoryLimit(os.DirFS("/")), nil
	case "none":
		return 0, nil
	}
	bytes, err := output.ParseBytes(flag)
	if err != nil || bytes < minMemory || bytes > math.MaxInt64 {
		return 0, exit.Usagef("invalid --memory %q: use a size of at least 128MiB, or none", flag)
	}
	return int64(bytes), nil
}

// TuneMemory prepares the Go runtime for a node that may use limit bytes, or any amount if 0.
func TuneMemory(limit int64, logger *slog.Logger) {
	if limit == 0 || limit >= ampleMemory {
		requestHugePages()
	} else {
		shrinkCHeap()
	}
	tuneGC()
	if limit == 0 {
		return
	}
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(goMemoryLimit(limit))
	}
	logger.Info("sizing caches and buffers for the memory limit", "limit_mib", limit>>20)
	if limit < minMemory {
		logger.Warn("the memory limit is below 128 MiB, so the node may be killed under load")
	}
}

// goMemoryLimit leaves room for what the Go runtime does not count: the binary's pages, socket
// buffers, and Pebble's cache and memtables in a build with cgo.
func goMemoryLimit(limit int64) int64 {
	reserved := limit/8 + min(limit/4, 288<<20)
	if hasCHeap && limit < ampleMemory {
		// Pebble takes an eighth, and another is the margin. The binary does not shrink with the limit.
		reserved = max(reserved, min(limit/4+binaryBytes, limit/2))
	}
	return limit - reserved
}

const (
	heapTarget = 128 << 20 // heap size at which to collect, as far as the growth limits allow
	minGrowth  = 30        // minimum growth between collections, in percent of the live heap
	maxGrowth  = 400       // maximum growth

	// memProfileRate is the number of allocated bytes per heap profile sample. Go's default rate
	// costs 1% of a node's CPU time.
	memProfileRate = 8 << 20
)

// tuneGC adapts the GC percentage to the live heap, now and after each collection, unless GOGC is
// set. GOMEMLIMIT still applies.
//
// A fixed percentage is wrong at both extremes. With a small live heap, it lets the heap grow into
// untouched memory, whose page faults cost more than a collection. With a large one, it uses much
// more memory, or reaches a limit and collects continuously
// (docs/decisions/process-tuning.md).
func tuneGC() {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate") {
		runtime.MemProfileRate = memProfileRate
	}
	if os.Getenv("GOGC") == "" {
		adjustGC(0)
	}
}

// adjustGC sets the GC percentage, whose previous value is percent, and arranges to run again after
// the next collection. Go has no hook for that other than the cleanup of an unreachable object.
func adjustGC(percent int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if next := gcPercent(live[0].Value.Uint64()); next != percent {
		debug.SetGCPercent(next) // briefly stops the world
		percent = next
	}
	runtime.AddCleanup(new([16]byte), adjustGC, percent) // A smaller object could share its allocation with live objects.
}

// gcPercent returns the GOGC value for a live heap of the given size in bytes.
func gcPercent(live uint64) int {
	l := int(max(live, 1<<20))
	return min(maxGrowth, max(minGrowth, (heapTarget-l)*100/l))
}
