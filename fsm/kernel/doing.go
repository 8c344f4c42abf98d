package kernel

import (
	"encoding/hex"
	"sync"
)

// Doing is where Apply is, for whoever finds that it does not come back.
type Doing struct {
	Index uint64 // the entry that it applies, or has applied last
	// Timer is the one that the entry has fired last, "" for none.
	Timer string
	// Firing: that timer is at work. Writing: the entries are applied, and what they have changed is written.
	Firing, Writing bool
	// Progress grows during long work within one entry that is certain to end.
	Progress uint64
}

type doing struct {
	mu              sync.Mutex
	index           uint64
	timer           item
	byWall          bool // that timer goes by wall time
	fired           bool
	firing, writing bool
	progress        uint64
}

func (d *doing) apply(index uint64) {
	d.mu.Lock()
	d.index, d.fired, d.firing, d.writing = index, false, false, false
	d.mu.Unlock()
}

func (d *doing) fire(i item, byWall bool) {
	d.mu.Lock()
	d.timer, d.byWall, d.fired, d.firing = i, byWall, true, true
	d.mu.Unlock()
}

func (d *doing) fireNoMore() {
	d.mu.Lock()
	d.firing = false
	d.mu.Unlock()
}

func (d *doing) advance() {
	d.mu.Lock()
	d.progress++
	d.mu.Unlock()
}

func (d *doing) write() {
	d.mu.Lock()
	d.writing = true
	d.mu.Unlock()
}

// Doing may be called at any time.
func (m *Machine) Doing() Doing {
	d := &m.doing
	d.mu.Lock()
	defer d.mu.Unlock()
	at := Doing{Index: d.index, Firing: d.firing, Writing: d.writing, Progress: d.progress}
	if d.fired {
		at.Timer = hex.EncodeToString(timerKey(d.timer, d.byWall))
	}
	return at
}
