package txn

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/window"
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

// SetTimes takes the times of an entry. Whether the wall clock was set back is for the schedules.
func (m *Env) SetTimes(t *Tx, e *fsmpb.Entry) {
	before := m.State.Wall()
	m.State.NowMS = max(m.State.NowMS, e.NowMs)
	if t.Since(meta.VersionTwoClocks) && e.WallMs != 0 {
		m.State.AheadMS = e.WallMs - e.NowMs
	}
	t.Now, t.Wall = m.State.NowMS, m.State.Wall()
	if t.Wall < before {
		m.Hooks.WallSetBack(t)
	}
}

const (
	timerWindow = 4096
	// MaxTimersPerEntry bounds the timers that one entry fires; what is left fires in the next.
	MaxTimersPerEntry = 1000
	// MaxTimerWork bounds their work: the ticks that schedules step over, and the steps of the jobs that they make. After an
	// outage a thousand schedules have hundreds of ticks each to look at. The duty that passes it is the last.
	MaxTimerWork = 50_000
)

// Timer is a stored timer. Its key holds all of it.
type Timer struct {
	Due    int64 // unix ms
	Kind   record.Duty
	Ref    record.TaskRef // what it is for; the meaning depends on Kind
	ByWall bool           // Due is a wall time, not an elapsed time
}

// ParseTimer is the inverse of Timer.Key.
func ParseTimer(key []byte) Timer {
	due, kind, ref := record.ParseTimer(key)
	return Timer{due, kind, ref, key[0] == record.TagWall}
}

// Key returns the timer's key in the store. It must stay small enough to be inlined, so that the key
// is not allocated.
func (x Timer) Key() []byte {
	key := record.KeyTimer(x.Due, x.Kind, x.Ref)
	if x.ByWall {
		key[0] = record.TagWall
	}
	return key
}

func (x Timer) item() window.Item {
	return window.Item{Major: uint64(x.Due), Minor: uint64(x.Kind), Ref: x.Ref}
}

func timerOf(i window.Item, byWall bool) Timer {
	return Timer{int64(i.Major), record.Duty(i.Minor), i.Ref, byWall}
}

// TimerOwner says what the reference of a timer names.
type TimerOwner uint8

const (
	OwnerOther TimerOwner = iota
	OwnerJob
	OwnerStep // the timer exists only while a step of the job is in a certain state
)

// timerQueues holds the earliest timers of each clock in memory.
type timerQueues struct{ elapsed, wall *window.Window }

// newTimerQueues returns queues that fill themselves from the store when they are first read.
func newTimerQueues() timerQueues {
	return timerQueues{window.NewUnread(timerWindow), window.NewUnread(timerWindow)}
}

func (q *timerQueues) of(byWall bool) *window.Window {
	if byWall {
		return q.wall
	}
	return q.elapsed
}

// SetTimer arranges for duty d. Times not after the machine's clock fire with the next entry.
func (t *Tx) SetTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.addTimer(Timer{due, d, ref, false})
}

// SetWallTimer is SetTimer by the wall clock.
func (t *Tx) SetWallTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.addTimer(Timer{due, d, ref, t.Since(meta.VersionTwoClocks)})
}

func (t *Tx) addTimer(x Timer) {
	t.Set(x.Key(), nil)
	t.M.timers.of(x.ByWall).Push(x.item())
}

// SetTimerSoon arranges for duty d in 1 ms, once, and returns the due time.
func (t *Tx) SetTimerSoon(d record.Duty, ref record.TaskRef) (due int64) {
	x := Timer{t.Now + 1, d, ref, false}
	if key := x.Key(); t.Get(key) == nil {
		t.SetNew(key, nil) // most are cleared before the next commit, and need no tombstone
		t.M.timers.elapsed.Push(x.item())
	}
	return x.Due
}

// ClearTimer removes a timer that SetTimer has set. It need not exist any more.
func (t *Tx) ClearTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.DropTimer(Timer{due, d, ref, false})
}

// ClearWallTimer undoes SetWallTimer, also that of an earlier version.
func (t *Tx) ClearWallTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.ClearTimer(due, d, ref)
	if t.Since(meta.VersionTwoClocks) {
		t.DropTimer(Timer{due, d, ref, true})
	}
}

// DropTimer removes a timer, which need not be there any more.
func (t *Tx) DropTimer(x Timer) {
	t.Del(x.Key())
	t.M.timers.of(x.ByWall).Remove(x.item())
}

// DueTimer is the timer that is due for longest; ok is false when none is due.
func (t *Tx) DueTimer() (x Timer, ok bool) {
	x, ok = t.firstTimer(false)
	ok = ok && x.Due <= t.Now
	if w, has := t.firstTimer(true); has && w.Due <= t.Wall && (!ok || t.Wall-w.Due > t.Now-x.Due) {
		return w, true
	}
	return x, ok
}

// NextDue is when the next timer is due, as elapsed time; 0 = none is set.
func (t *Tx) NextDue() (due int64) {
	if x, ok := t.firstTimer(false); ok {
		due = x.Due
	}
	if w, ok := t.firstTimer(true); ok {
		due = meta.Earliest(due, max(1, t.M.State.Elapsed(w.Due)))
	}
	return due
}

// firstTimer returns the earliest timer of one clock.
func (t *Tx) firstTimer(byWall bool) (Timer, bool) {
	first, ok := t.M.timers.of(byWall).First(func(after window.Item, n int) (items []window.Item) {
		key := timerOf(after, byWall).Key()
		t.AscendUncharged(append(key, 0), []byte{key[0] + 1}, n, func(k, _ []byte) { items = append(items, ParseTimer(k).item()) })
		return items
	})
	return timerOf(first, byWall), ok
}

// Some work cannot be done where its need arises, because the callers on the stack are still
// looking at the job: starting the next run, or delivering buffered signals in order of arrival. A
// plain timer costs a log entry and a millisecond each time. A prompt timer fires as soon as the
// command or timer that set it returns, and as a plain timer only when the entry's budget is spent.

// promptTimers is the list of the running operation. It is empty between operations, so it is no
// state that a restart could lose.
type promptTimers struct {
	active bool
	list   []Timer
}

// SetPromptTimer arranges for duty d right after the running command or timer, or else in 1 ms.
func (t *Tx) SetPromptTimer(d record.Duty, ref record.TaskRef) {
	due := t.SetTimerSoon(d, ref)
	if t.prompt.active {
		t.prompt.list = append(t.prompt.list, Timer{due, d, ref, false})
	}
}

// WithPromptTimers runs a command or timer, and then the prompt timers that it has set.
func (t *Tx) WithPromptTimers(op func()) {
	if t.prompt.active {
		op()
		return
	}
	t.prompt.active = true
	op()
	for n := 0; n < len(t.prompt.list) && !t.Spent(); n++ {
		if x := t.prompt.list[n]; t.Get(x.Key()) != nil {
			t.DropTimer(x)
			t.Spend(2 * KeyCost)
			t.M.Hooks.Fire(t, x.Kind, x.Ref)
		}
	}
	t.prompt = promptTimers{}
}

// What is left to the next entry, inside of a job. When a step ends, others begin, and some of these read their input at once: a map or
// fold for the length of its list, a task for its partition. When a task dies, all others of its job are canceled. The naive way, to do
// all of it, lets a thousand reports that share an entry read a thousand lists, or cancel a thousand large jobs: reports cannot wait
// themselves (Deferrable). So once the entry's budget is used up, such a step stays BLOCKED with nothing to wait for, such a job RUNNING
// with the step that ends it over, and a timer goes on with them.

// DeferToNextEntry arranges for a job to go on in the next entry.
func (t *Tx) DeferToNextEntry(j *job.Job) {
	t.SetTimerSoon(record.DutyBegin, record.TaskRef{Job: j.ID})
}
