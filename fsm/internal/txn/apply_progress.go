package txn

import (
	"encoding/hex"
	"sync"
)

// ApplyStatus reports what Apply is processing. The watchdog reads it to diagnose a stuck Apply.
type ApplyStatus struct {
	Index uint64 // the entry being applied, or the last one applied
	// Timer is the key, in hex, of the timer that the entry fired last, or "" if it has fired none.
	Timer string
	// Firing means that Timer is still running. Writing means that Apply waits for changes to be
	// written to the store.
	Firing, Writing bool
	// Progress increases during long but finite work within one entry, which distinguishes that
	// from a hang.
	Progress uint64
}

// progressTracker holds the current ApplyStatus. Apply updates it, and other goroutines read it; mu
// guards all fields.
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

// Advance increments ApplyStatus.Progress.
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

// Status reports what Apply is processing. It is safe for concurrent use.
func (d *progressTracker) Status() ApplyStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := ApplyStatus{Index: d.index, Firing: d.firing, Writing: d.writing, Progress: d.progress}
	if d.fired {
		at.Timer = hex.EncodeToString(d.timer.Key())
	}
	return at
}
