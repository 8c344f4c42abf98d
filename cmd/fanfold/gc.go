package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
)

const (
	heapRoom   = 128 << 20 // heap size that may be reached before a collection, however little is live
	heapGrowth = 30        // minimum growth between collections, in percent of the live heap
	maxGrowth  = 400       // maximum growth

	// memProfileRate is the number of allocated bytes per heap profile sample. Go's default rate
	// costs 1% of a node's CPU time.
	profileEvery = 8 << 20
)

// tuneGC adapts the GC percentage to the live heap, now and after each collection, unless GOGC is
// set. GOMEMLIMIT still applies.
//
// A fixed percentage is wrong at both extremes. With a small live heap, it lets the heap grow into
// untouched memory, whose page faults cost more than a collection. With a large one, it uses much
// more memory, or reaches a limit and collects continuously
// (docs/decisions/0040-the-process-of-a-node.md).
func tuneGC() {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate") {
		runtime.MemProfileRate = profileEvery
	}
	if os.Getenv("GOGC") == "" {
		followLive(0)
	}
}

// adjustGC sets the GC percentage, whose previous value is percent, and arranges to run again after
// the next collection. Go has no hook for that other than the cleanup of an unreachable object.
func followLive(percent int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if next := gcPercent(live[0].Value.Uint64()); next != percent {
		debug.SetGCPercent(next) // briefly stops the world
		percent = next
	}
	runtime.AddCleanup(new([16]byte), followLive, percent) // A smaller object could share its allocation with live objects.
}

// gcPercent returns the GOGC value for a live heap of the given size in bytes.
func gcPercent(live uint64) int {
	l := int(max(live, 1<<20))
	return min(maxGrowth, max(heapGrowth, (heapRoom-l)*100/l))
}
