package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// The machine has two times (engine/clock.go has where they come from). Every record, key and timer goes by the elapsed
// time, Tx.Now, which only grows: what was set to take half an hour takes half an hour. The wall time is that and
// State.AheadMS, which changes when the clocks of most members are set. It comes in in three places only:
//
//   - What a person has tied to a date waits for the wall clock: the ticks of schedules, the start of a job, the time by
//     which it must have started. Their timers have an order of their own, so that a clock that is set moves none of them.
//   - Views show every time as the wall clock tells it now. What happened an hour ago is an hour old, whatever was set since.
//   - Filters by date are read the other way.
//
// The naive way, a single time that follows the wall clocks, either makes half an hour take no time at all when they are
// set, or has to move each of a million timers then.
//
// Before version 2 both times are one, and all timers are in one order. Those that were set then stay there.

// setTimes takes the times of an entry. Whether the wall clock was set back is for the schedules.
func (m *Machine) setTimes(t *Tx, e *fsmpb.Entry) {
	before := m.State.wall()
	m.State.NowMS = max(m.State.NowMS, e.NowMs)
	if t.Since(VersionTwoClocks) && e.WallMs != 0 {
		m.State.AheadMS = e.WallMs - e.NowMs
	}
	t.Now, t.Wall = m.State.NowMS, m.State.wall()
	if t.Wall < before {
		m.features.WallSetBack(t)
	}
}

// TwoTimes reports whether entries may carry a wall time.
func (m *Machine) TwoTimes() bool { return m.Version() >= VersionTwoClocks }

// wall is the wall time, in unix milliseconds.
func (s *State) wall() int64 { return s.NowMS + s.AheadMS }

// Shown is an elapsed time as people read it; 0 is none.
func (s *State) Shown(ms int64) int64 {
	if ms == 0 {
		return 0
	}
	return ms + s.AheadMS
}

// Elapsed undoes shown.
func (s *State) Elapsed(wallMS int64) int64 {
	if wallMS == 0 {
		return 0
	}
	return wallMS - s.AheadMS
}

// Filter is a filter of dead jobs by elapsed times.
func (s *State) Filter(f *fsmpb.DeadFilter) *fsmpb.DeadFilter {
	if s.AheadMS == 0 || f == nil {
		return f
	}
	return &fsmpb.DeadFilter{Workflow: f.Workflow, Queue: f.Queue, ErrorType: f.ErrorType, Fingerprint: f.Fingerprint,
		SinceMs: max(0, s.Elapsed(f.SinceMs)), UntilMs: s.Elapsed(f.UntilMs)}
}

// SetWallTimer is SetTimer by the wall clock.
func (t *Tx) SetWallTimer(due int64, d record.Duty, ref record.TaskRef) {
	if !t.Since(VersionTwoClocks) {
		t.SetTimer(due, d, ref)
		return
	}
	t.Set(record.KeyWallTimer(due, d, ref), nil)
	t.M.wallTimers.push(item{a: uint64(due), b: uint64(d), ref: ref})
}

// ClearWallTimer undoes SetWallTimer, also that of an earlier version.
func (t *Tx) ClearWallTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.ClearTimer(due, d, ref)
	if t.Since(VersionTwoClocks) {
		t.takeWallTimer(item{a: uint64(due), b: uint64(d), ref: ref})
	}
}

func (t *Tx) takeWallTimer(i item) {
	t.Del(record.KeyWallTimer(int64(i.a), record.Duty(i.b), i.ref))
	t.M.wallTimers.remove(i)
}

func (t *Tx) firstWallTimer() (item, bool) {
	return t.M.wallTimers.first(func(after item, n int) []item {
		return t.timersAfter(record.KeyWallTimer(int64(after.a), record.Duty(after.b), after.ref), n)
	})
}

// dueTimer is the timer that is due for longest; ok is false when none is due.
func (t *Tx) dueTimer() (i item, byWall, ok bool) {
	i, ok = t.firstTimer()
	ok = ok && int64(i.a) <= t.Now
	w, has := t.firstWallTimer()
	if has && int64(w.a) <= t.Wall && (!ok || t.Wall-int64(w.a) > t.Now-int64(i.a)) {
		return w, true, true
	}
	return i, false, ok
}

// nextDue is when the next timer is due, as elapsed time; 0 = none is set.
func (t *Tx) nextDue() (due int64) {
	if i, ok := t.firstTimer(); ok {
		due = int64(i.a)
	}
	if w, ok := t.firstWallTimer(); ok {
		due = sooner(due, max(1, t.M.State.Elapsed(int64(w.a))))
	}
	return due
}

// sooner is the earlier of two times, of which 0 is none.
func sooner(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
