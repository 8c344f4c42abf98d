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

// Overdue is what the timers that are due will do, as far as it can harm.
type Overdue struct {
	Timeouts  uint64    // of jobs, attempts, and waits in queues and for signals
	First     []Timeout // some of those
	Schedules uint64    // that have missed a run
}

// Timeout is an overdue timeout of a job.
type Timeout struct {
	Job  record.JobID
	Kind string // for people
}

// maxListedTimeouts limits Overdue.First.
const maxListedTimeouts = 20

var timeoutKinds = map[record.TimerKind]string{
	record.TimerJobTimeout:     "job timeout",
	record.TimerStartDeadline:  "start deadline",
	record.TimerAttemptTimeout: "attempt timeout",
	record.TimerQueueTimeout:   "queue timeout",
	record.TimerSignalTimeout:  "signal timeout or sleep",
}

// Overdue examines the timers that are due at a wall time.
func (v *View) Overdue(wallMS int64) (o Overdue, err error) {
	defer record.Catch(&err)
	scan := func(tag byte, nowMS int64) {
		for key := range v.Disk.ScanTag(tag) {
			due, kind, ref := record.ParseTimer(key)
			if due > nowMS {
				return
			}
			if kind == record.TimerScheduledRun {
				o.Schedules++
			}
			name, isTimeout := timeoutKinds[kind]
			if !isTimeout {
				continue
			}
			o.Timeouts++
			if len(o.First) < maxListedTimeouts {
				o.First = append(o.First, Timeout{Job: ref.Job, Kind: name})
			}
		}
	}
	scan(record.TagTimer, max(v.State.NowMS, v.State.Elapsed(wallMS)))
	scan(record.TagWall, wallMS)
	return o, nil
}
