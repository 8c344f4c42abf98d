package diskpressure

import (
	"cmp"
	"context"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// Pauser starts and ends the disk pause for one term. It is the engine's log, so that it sees
// every write: results can fill a disk between two measurements.
type Pauser struct {
	engine.Log
	Monitor *Monitor
}

// Propose implements engine.Log.
func (p Pauser) Propose(data []byte, done func(*fsm.Result, error)) {
	p.Log.Propose(data, done)
	if m := p.Monitor; m.host.Machine().DiskPausedMS() == 0 && m.refusalAt(pauseLevel) != nil {
		m.noteDiskChanged()
	}
}

func (m *Monitor) noteDiskChanged() {
	select {
	case m.diskChanged <- struct{}{}:
	default:
	}
}

// Run follows the disks with the term's engine until ctx is done.
func (p Pauser) Run(ctx context.Context, e *engine.Engine) {
	began := time.Now()
	p.Monitor.Check()
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.Monitor.diskChanged:
			p.update(ctx, e, time.Since(began))
		}
	}
}

// update proposes the change that the disks call for, if any. After an error, the next measurement
// calls it again.
func (p Pauser) update(ctx context.Context, e *engine.Engine, led time.Duration) {
	m := p.Monitor
	machine := m.host.Machine()
	if machine.Version() < fsm.VersionDiskPause {
		return
	}
	if machine.DiskPausedMS() == 0 {
		if r := m.refusalAt(pauseLevel); r != nil && e.SetDiskPause(ctx, true) == nil {
			m.cfg.Logger.Warn("dispatch, child jobs and scheduled runs are paused until the disks have room",
				"cause", r.Message)
		}
		return
	}
	// A node that has just started knows only its own disk.
	if m.host.Informed(led) && m.refusalAt(resumeLevel) == nil && e.SetDiskPause(ctx, false) == nil {
		m.cfg.Logger.Info("the disks have room again; dispatch, child jobs and scheduled runs resume")
	}
}

// RejectResult implements engine.Config.ResultIntake.
func (m *Monitor) RejectResult(upload bool) *fsm.Refusal {
	if !upload {
		return m.refusalAt(lastLevel)
	}
	return cmp.Or(m.refusalAt(pauseLevel), m.refusalWhilePaused())
}

// refusalWhilePaused returns the reason why the disk pause goes on, or nil.
func (m *Monitor) refusalWhilePaused() *fsm.Refusal {
	if m.host.Machine().DiskPausedMS() == 0 {
		return nil
	}
	return m.refusalAt(resumeLevel)
}
