package txn

import (
	"encoding/hex"
	"sync"
)

// ApplyStatus is where Apply is, for whoever finds that it does not come back.
type ApplyStatus struct {
	Index uint64 // the entry that it applies, or has applied last
	// Timer is the one that the entry has fired last, "" for none.
	Timer string
	// Firing: that timer is at work. Writing: the entries are applied, and what they have changed is written.
	Firing, Writing bool
	// Progress grows during long work within one entry that is certain to end.
	Progress uint64
}

type progressTracker struct {
	mu              sync.Mutex
	index           uint64
	timer           Timer
	fired           bool
	firing, writing bool
	progress        uint64
}

func (d *progressTracker) BeginEntry(index uint64) {
	d.mu.Lock()
	d.index, d.fired, d.firing, d.writing = index, false, false, false
	d.mu.Unlock()
}

func (d *progressTracker) BeginTimer(timer Timer) {
	d.mu.Lock()
	d.timer, d.fired, d.firing = timer, true, true
	d.mu.Unlock()
}

func (d *progressTracker) EndTimers() {
	d.mu.Lock()
	d.firing = false
	d.mu.Unlock()
}

func (d *progressTracker) Advance() {
	d.mu.Lock()
	d.progress++
	d.mu.Unlock()
}

func (d *progressTracker) BeginWrite() {
	d.mu.Lock()
	d.writing = true
	d.mu.Unlock()
}

// Status reports where Apply is. It is safe for concurrent use.
func (d *progressTracker) Status() ApplyStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := ApplyStatus{Index: d.index, Firing: d.firing, Writing: d.writing, Progress: d.progress}
	if d.fired {
		at.Timer = hex.EncodeToString(d.timer.Key())
	}
	return at
}
