package txn

import (
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/window"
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
	Timer           window.Item
	ByWall          bool // that timer goes by wall time
	Fired           bool
	Firing, Writing bool
	Progress        uint64
}

func (d *applyProgress) Apply(index uint64) {
	d.Mu.Lock()
	d.Index, d.Fired, d.Firing, d.Writing = index, false, false, false
	d.Mu.Unlock()
}

func (d *applyProgress) Fire(i window.Item, byWall bool) {
	d.Mu.Lock()
	d.Timer, d.ByWall, d.Fired, d.Firing = i, byWall, true, true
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
