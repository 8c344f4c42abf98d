package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
)

const (
	heapRoom   = 128 << 20 // bytes that a node's heap may fill before a collection, however little of them lives
	heapGrowth = 30        // percent of what lives that it may add at least
	maxGrowth  = 400       // percent of what lives that it may add at most

	// profileEvery is after how many bytes an allocation is noted for a profile of the heap. Go's own rate costs a hundredth of a node's time.
	profileEvery = 8 << 20
)

// tuneGC sets the collector for a node, and again after each collection, unless GOGC says otherwise. GOMEMLIMIT holds beside it.
//
// One percentage for all is wrong at both ends. Where little lives, it lets the heap grow over memory that was never touched, and the first
// touch costs more than a collection; where much lives, it takes much more, or comes to a limit and collects all the time
// (docs/decisions/0040-the-process-of-a-node.md).
func tuneGC() {
	if !strings.Contains(os.Getenv("GODEBUG"), "memprofilerate") {
		runtime.MemProfileRate = profileEvery
	}
	if os.Getenv("GOGC") == "" {
		followLive(0)
	}
}

// followLive sets when the next collection is due, where percent is what was set before, and comes again after it: Go has no other
// call for "collected" than the clean-up of an object that nobody has.
func followLive(percent int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	if next := gcPercent(live[0].Value.Uint64()); next != percent {
		debug.SetGCPercent(next) // stops everything for a moment
		percent = next
	}
	runtime.AddCleanup(new([16]byte), followLive, percent) // smaller ones share their place with others that may live on
}

// gcPercent is GOGC for a heap of which so many bytes live.
func gcPercent(live uint64) int {
	l := int(max(live, 1<<20))
	return min(maxGrowth, max(heapGrowth, (heapRoom-l)*100/l))
}
