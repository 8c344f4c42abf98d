package schedules

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// When the wall clock is set back, some times occur again. A run that was already handled must not
// be handled twice, but a run that the clock had jumped over must now fire. So a cron schedule
// records the intervals that the clock has passed through, called passes.
//
// Usually there is a single pass, from the schedule's creation to its last run, and only its start
// is stored. A clock that was two hours ahead for one minute leaves a second pass of one minute,
// whose runs are left out when that time comes again.

// pass is a closed interval of time in which all runs were handled.
type pass struct{ from, to int64 }

const (
	// PassesMax limits the passes that a schedule stores besides the current one. Beyond it the two
	// earliest are merged, and the runs in the gap between them never fire.
	PassesMax = 4
	// SetBackMax limits how many schedules one firing of a timer visits.
	SetBackMax = 1000
)

// usesWallClock reports whether a schedule follows the wall clock, which can be set back.
func usesWallClock(t *txn.Tx, s *schedule) bool {
	return s.everyMS == 0 && t.Since(meta.VersionTwoClocks)
}

// startPass closes the current pass and starts a new one at the given time.
func (a *progress) startPass(at int64) {
	if a.last != 0 {
		a.addPass(pass{a.since, a.last})
	}
	a.since = at
	a.last = at
	a.dirty = true
}

func (a *progress) addPass(p pass) {
	i, _ := slices.BinarySearchFunc(a.passes, p, func(x, y pass) int { return cmp.Compare(x.from, y.from) })
	a.passes = slices.Insert(a.passes, i, p)
	if len(a.passes) > PassesMax {
		a.passes[1].from = a.passes[0].from
		a.passes = slices.Delete(a.passes, 0, 1)
	}
}

// inOtherPass reports whether a run was handled in a pass other than the current one.
func (a *progress) inOtherPass(at int64) bool {
	return slices.ContainsFunc(a.passes, func(p pass) bool { return p.from <= at && at <= p.to })
}

// findNext sets a.next to the first run after a.last that has not been handled. It merges any pass
// that it reaches into the current one.
func (a *progress) findNext(s *schedule) {
	a.next = s.after(a.last)
	for i := 0; i < len(a.passes); {
		p := a.passes[i]
		if a.next == 0 || a.next < p.from || a.next > p.to {
			i++
			continue
		}
		a.since, a.last = min(a.since, p.from), p.to
		a.passes = slices.Delete(a.passes, i, i+1)
		a.next = s.after(a.last)
	}
}

// WallSetBack starts a scan that adjusts all schedules to a wall clock that was set back.
func WallSetBack(t *txn.Tx) { t.SetTimer(t.Now, record.TimerClockSetBack, record.TaskRef{}) }

// FireSetBack continues that scan with the schedules whose IDs follow the given one.
func FireSetBack(t *txn.Tx, after ScheduleID) {
	var ids []ScheduleID
	t.Ascend(append(keyProgress(after), 0), []byte{record.TagAgenda + 1}, SetBackMax, func(k, _ []byte) {
		ids = append(ids, ScheduleID(k[1:17]))
	})
	t.Spend(txn.KeyCost * len(ids))
	for _, id := range ids {
		if a := loadProgress(t, id); a != nil && a.last > t.Wall && !a.paused {
			rewind(t, loadSchedule(t, a.namespace, a.name), a)
		}
	}
	if len(ids) == SetBackMax {
		t.SetTimer(t.Now+1, record.TimerClockSetBack, ids[len(ids)-1].ref())
	}
}

// rewind makes a schedule whose last run is now in the future continue from the present. If the
// current pass includes the present, its runs were already handled, and the schedule just waits for
// the clock to catch up.
func rewind(t *txn.Tx, s *schedule, a *progress) {
	if !usesWallClock(t, s) || a.since <= t.Wall {
		return
	}
	a.startPass(t.Wall - 1) // minus 1, so that a run that is due in this millisecond fires
	a.catchUpUntil = 0
	a.findNext(s)
	arm(t, s, a)
}

func (a *progress) encodePasses(e *record.Encoder) {
	if a.since == 0 && len(a.passes) == 0 && len(a.stopping) == 0 { // these trailing fields are omitted if all are empty
		return
	}
	e.Int(a.since)
	e.Uint(uint64(len(a.passes)))
	for _, p := range a.passes {
		e.Int(p.from)
		e.Int(p.to)
	}
}

func (a *progress) decodePasses(d *record.Decoder) {
	if len(d.Rest) == 0 {
		return
	}
	a.since = d.Int()
	n := d.Uint()
	if n > PassesMax {
		d.Bad = true
		return
	}
	for range n {
		a.passes = append(a.passes, pass{d.Int(), d.Int()})
	}
}
