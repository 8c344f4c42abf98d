// Package restorewindow tracks the time until which a cluster can be restored from its continuous
// backup.
//
// A backup reports to one node, and the others learn of it when they poll that node's status. The
// log cannot carry the reports, because each would be a new entry to back up.
package restorewindow

import (
	"sync"
	"time"
)

const (
	// brokenFor is longer than the interval between a backup's reports. If a cluster has two
	// backups, the working one therefore does not hide the broken one.
	brokenFor = 10 * time.Second
	// maxAge ends the warnings about a backup that was stopped permanently.
	maxAge = 48 * time.Hour
	// maxAhead is how far in the future a time may be. After the clocks were set back, a later one
	// would claim protection until they reach it again.
	maxAhead = 5 * time.Second
)

// Report is what continuous backups have said, in Unix milliseconds. The zero value means that
// nothing is known.
type Report struct {
	UntilMS  int64 // a restore has everything that was acknowledged before this time
	BrokenMS int64 // when a backup said that it cannot be restored
}

// Tracker merges reports, in any order. It is safe for concurrent use, and its zero value is ready.
type Tracker struct {
	mu     sync.Mutex
	latest Report
}

// Add records the report of a backup, or of another node.
func (t *Tracker) Add(r Report, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest.UntilMS = max(current(t.latest.UntilMS, now), current(r.UntilMS, now))
	t.latest.BrokenMS = max(current(t.latest.BrokenMS, now), current(r.BrokenMS, now))
}

// Report returns the result, in which at most one field is set.
func (t *Tracker) Report(now time.Time) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	until := current(t.latest.UntilMS, now)
	broken := current(t.latest.BrokenMS, now)
	if broken != 0 && until < broken+brokenFor.Milliseconds() {
		return Report{BrokenMS: broken}
	}
	return Report{UntilMS: until}
}

// current returns ms, or 0 if that is too old or in the future.
func current(ms int64, now time.Time) int64 {
	if age := now.Sub(time.UnixMilli(ms)); age > maxAge || age < -maxAhead {
		return 0
	}
	return ms
}
