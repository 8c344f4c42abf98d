package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// PauseRestored stores the pause with which a restored cluster starts; see meta.Restore. It changes
// the state without a log entry, so it is only for a state that no node has run yet.
func (m *Machine) PauseRestored() (err error) {
	defer record.Catch(&err)
	m.applying.Lock()
	defer m.applying.Unlock()
	m.begin()
	m.State.Restore = meta.Restore{Phase: meta.RestorePaused, SinceMS: m.State.NowMS}
	m.commit()
	return nil
}

// RestorePaused reports whether the cluster was restored, and waits for its operator to resume it.
func (m *Machine) RestorePaused() bool { return m.paused.Load() }

// RestoredFromMS returns the wall time of the backup's last entry while a restored cluster is
// paused, and otherwise 0.
func (v *View) RestoredFromMS() int64 {
	if v.State.Restore.Phase != meta.RestorePaused {
		return 0
	}
	return v.State.Shown(v.State.Restore.SinceMS)
}
