package data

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

// memoryGrant is the memory that one task has reserved. A task that cannot reserve more spills to
// disk.
type memoryGrant struct{ size int64 }

// reserve tries to grow the grant to at least size bytes, and reports whether it succeeded.
func (g *memoryGrant) reserve(size int64) bool {
	for size > g.size {
		// The first step is always granted, so that every task can make progress.
		if g.size == 0 {
			g.size = memoryStep
			memoryTaken.Add(memoryStep)
			continue
		}
		if g.size >= memoryTask {
			return false
		}
		if memoryTaken.Add(memoryStep) > min(memoryTotal, debug.SetMemoryLimit(-1)/3) {
			memoryTaken.Add(-memoryStep)
			return false
		}
		g.size += memoryStep
	}
	return true
}

func (g *memoryGrant) release() {
	memoryTaken.Add(-g.size)
	g.size = 0
}
