package spill

import (
	"runtime/debug"
	"sync/atomic"
)

const (
	// memoryTotal limits the sort buffers of all map tasks in a process. The limit is a third of
	// GOMEMLIMIT if that is less.
	memoryTotal = 256 << 20
	// memoryTask limits the sort buffer of one task.
	memoryTask = 128 << 20
	// memoryStep is the amount that every task is guaranteed, and the unit in which it reserves
	// more.
	memoryStep = 4 << 20
)

// memoryTaken is the total reserved in this process. It is a counter, not a channel, so that tests
// in different synctest bubbles can share it.
var memoryTaken atomic.Int64

// Grant is the memory that one task has reserved. A task that cannot reserve more spills to
// disk.
type Grant struct{ Size int64 }

// Reserve tries to grow the grant to at least size bytes, and reports whether it succeeded.
func (g *Grant) Reserve(size int64) bool {
	for size > g.Size {
		// The first step is always granted, so that every task can make progress.
		if g.Size == 0 {
			g.Size = memoryStep
			memoryTaken.Add(memoryStep)
			continue
		}
		if g.Size >= memoryTask {
			return false
		}
		if memoryTaken.Add(memoryStep) > min(memoryTotal, debug.SetMemoryLimit(-1)/3) {
			memoryTaken.Add(-memoryStep)
			return false
		}
		g.Size += memoryStep
	}
	return true
}

// Release returns all the reserved memory.
func (g *Grant) Release() {
	memoryTaken.Add(-g.Size)
	g.Size = 0
}
