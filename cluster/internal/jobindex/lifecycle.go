// Package jobindex lists, counts and searches jobs with indexes that live only in memory.
//
// The replicated state has no such indexes, because every job would pay for them. The node that is
// queried builds one on demand, newest job first and within a memory limit, and drops it after ten
// minutes without a query. Lists and searches read jobs that did not fit from the state.
//
// Index serves queries by state, activity, queue, task, fairness key and time. The machine's feed
// of changed jobs keeps it exact: each query first rereads what has changed since the previous one.
//
// TextIndex serves substring searches. Its table is contiguous text that cannot be updated in
// place, so it is rebuilt periodically instead, and each search reads the jobs that were submitted
// or failed since then from the state.
package jobindex

import (
	"bytes"
	"runtime/debug"
	"sync"
	"time"

	"github.com/fanfold/fanfold/fsm"
)

const (
	// maxBytes limits the size of each index.
	maxBytes = 192 << 20
	// idleTime is how long an index is kept without a query.
	idleTime = 10 * time.Minute
)

// sizeLimit returns maxBytes, or the given fraction of the Go memory limit if that is smaller.
func sizeLimit(divisor int64) int {
	return int(min(maxBytes, debug.SetMemoryLimit(-1)/divisor)) // -1 only reads the limit
}

// onDemand holds the table of an index while it is being queried.
type onDemand[T any] struct {
	release func(*T) // called for a table that is dropped; may be nil

	mu      sync.Mutex
	current *T // nil if there is none
	idle    *time.Timer
}

// touch records a query, which keeps the table for another idleTime. The caller holds mu.
func (d *onDemand[T]) touch() {
	if d.idle != nil {
		d.idle.Reset(idleTime)
		return
	}
	d.idle = time.AfterFunc(idleTime, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.drop()
	})
}

// drop discards the table. The caller holds mu.
func (d *onDemand[T]) drop() {
	if d.current != nil && d.release != nil {
		d.release(d.current)
	}
	d.current = nil
}

func compare(a, b fsm.JobID) int { return bytes.Compare(a[:], b[:]) }
