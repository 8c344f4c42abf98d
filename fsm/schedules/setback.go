package schedules

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// When the wall clock is set back, times come again. A tick that was decided on is not decided on again, for no tick has
// two jobs; one that the clock had jumped over has its time after all. So a schedule that goes by the wall clock remembers
// which stretches of time the clock has passed through.
//
// Mostly there is one, from when the schedule was made to its last tick, and nothing to remember but where it began. A clock
// that was two hours ahead for a minute leaves a second one, of a minute, which is left out when its time comes.

// pass is a stretch of time whose ticks were all decided on, both ends included.
type pass struct{ from, to int64 }

const (
	// PassesMax bounds the passes of a schedule beside that of its last tick. Above it the two oldest become one, and what
	// the clock has jumped over between them never ticks.
	PassesMax = 4
	// SetBackMax bounds the schedules that one firing looks at.
	SetBackMax = 1000
)

// goesByWall reports whether the time of a schedule may come again.
func (t Tx) goesByWall(s *schedule) bool { return s.everyMS == 0 && t.Since(kernel.VersionTwoClocks) }

// passTo ends the pass of the last tick and begins another at a later time.
func (a *agenda) passTo(at int64) {
	if a.last != 0 {
		a.addPass(pass{a.since, a.last})
	}
	a.since, a.last, a.dirty = at, at, true
}

func (a *agenda) addPass(p pass) {
	i, _ := slices.BinarySearchFunc(a.passes, p, func(x, y pass) int { return cmp.Compare(x.from, y.from) })
	a.passes = slices.Insert(a.passes, i, p)
	if len(a.passes) > PassesMax {
		a.passes[1].from = a.passes[0].from
		a.passes = slices.Delete(a.passes, 0, 1)
	}
}

// passed reports whether a tick was decided on in another pass than that of the last one.
func (a *agenda) passed(at int64) bool {
	return slices.ContainsFunc(a.passes, func(p pass) bool { return p.from <= at && at <= p.to })
}

// follow finds the next tick that was not decided on before. A pass that the last one reaches becomes a part of its own.
func (a *agenda) follow(s *schedule) {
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

// WallSetBack begins to tell all schedules that the wall clock was set back.
func (t Tx) WallSetBack() { t.SetTimer(t.Now, record.DutySetBack, record.TaskRef{}) }

// FireSetBack tells the next schedules in the order of their ids.
func (t Tx) FireSetBack(after ScheduleID) {
	var ids []ScheduleID
	t.Ascend(append(keyAgenda(after), 0), []byte{record.TagAgenda + 1}, SetBackMax, func(k, _ []byte) {
		ids = append(ids, ScheduleID(k[1:17]))
	})
	t.Spend(kernel.KeyCost * len(ids))
	for _, id := range ids {
		if a := t.agenda(id); a != nil && a.last > t.Wall && !a.paused {
			t.goBack(t.schedule(a.namespace, a.name), a)
		}
	}
	if len(ids) == SetBackMax {
		t.SetTimer(t.Now+1, record.DutySetBack, ids[len(ids)-1].ref())
	}
}

// goBack has a schedule whose last tick is in the future go on from now. If the clock passed through the present on its way
// there, there is nothing to do until it is back where it was.
func (t Tx) goBack(s *schedule, a *agenda) {
	if !t.goesByWall(s) || a.since <= t.Wall {
		return
	}
	a.passTo(t.Wall - 1) // a tick that is due this very millisecond is
	a.until = 0
	a.follow(s)
	t.arm(s, a)
}

// label is the tick of a schedule as people read it, and unlabel the tick that they mean.
func (s *schedule) label(now *kernel.State, at int64) int64 {
	if s.everyMS > 0 {
		return now.Shown(at)
	}
	return at
}

func (s *schedule) unlabel(now *kernel.State, ms int64) int64 {
	if s.everyMS > 0 {
		return now.Elapsed(ms)
	}
	return ms
}

func (a *agenda) encodePasses(e *record.Encoder) {
	if a.since == 0 && len(a.passes) == 0 && len(a.stopping) == 0 { // nothing follows either
		return
	}
	e.Int(a.since)
	e.Uint(uint64(len(a.passes)))
	for _, p := range a.passes {
		e.Int(p.from)
		e.Int(p.to)
	}
}

func (a *agenda) decodePasses(d *record.Decoder) {
	if len(d.B) == 0 {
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
