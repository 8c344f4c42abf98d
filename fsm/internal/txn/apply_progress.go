package txn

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

type applyProgress struct {
	Mu              sync.Mutex
	Index           uint64
	timer           Timer
	Fired           bool
	Firing, Writing bool
	Progress        uint64
}

func (d *applyProgress) Apply(index uint64) {
	d.Mu.Lock()
	d.Index, d.Fired, d.Firing, d.Writing = index, false, false, false
	d.Mu.Unlock()
}

func (d *applyProgress) Fire(timer Timer) {
	d.Mu.Lock()
	d.timer, d.Fired, d.Firing = timer, true, true
	d.Mu.Unlock()
}

func (d *applyProgress) FireNoMore() {
	d.Mu.Lock()
	d.Firing = false
	d.Mu.Unlock()
}

func (d *applyProgress) Advance() {
	d.Mu.Lock()
	d.Progress++
	d.Mu.Unlock()
}

func (d *applyProgress) Write() {
	d.Mu.Lock()
	d.Writing = true
	d.Mu.Unlock()
}

// Snapshot reports where Apply is. It is safe for concurrent use.
func (d *applyProgress) Snapshot() Doing {
	d.Mu.Lock()
	defer d.Mu.Unlock()
	at := Doing{Index: d.Index, Firing: d.Firing, Writing: d.Writing, Progress: d.Progress}
	if d.Fired {
		at.Timer = hex.EncodeToString(d.timer.Key())
	}
	return at
}
