package txn

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// The state machine has two clocks, which engine/clock.go supplies. Records, keys and timers use
// elapsed time (Tx.Now), which never decreases, so a delay of half an hour always takes half an
// hour. Wall time is elapsed time plus meta.State.AheadMS, which changes when the system clocks of
// a majority of nodes are adjusted. Apart from timestamps, derived IDs and checks of dates, wall
// time is used in three places:
//
//   - Timers for dates that users specify: scheduled runs, a job's start time and start deadline,
//     and the date for which a step waits. They are kept in a separate key range, so a clock
//     adjustment rewrites none of them.
//   - Views convert every time to the current wall clock. An event from an hour ago appears an hour
//     old, even if the clock was adjusted since.
//   - Filters by date are converted from wall time to elapsed time.
//
// With a single clock that follows wall time, an adjustment would either cut delays short or have
// to rewrite every timer.
//
// Before VersionTwoClocks the two clocks are the same, and all timers share one key range. Timers
// that were set then stay in it.

// SetTimes advances both clocks to the times of an entry. If the wall clock went backward, it calls
// the WallSetBack hook, which schedules need.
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
	// MaxTimersPerEntry limits the timers that one entry fires. The rest fire in the next entry.
	MaxTimersPerEntry = 1000
	// MaxTimerWork limits the work of one entry's timers, counted as the scheduled runs that they
	// examine and the steps of the jobs that they create. After an outage, a thousand schedules may
	// have hundreds of missed runs each. The timer that exceeds the limit is the last to fire.
	MaxTimerWork = 50_000
)

// Timer is a stored timer. All its fields are encoded in its key.
type Timer struct {
	Due  int64 // unix ms; 0 for a held timer
	Kind record.TimerKind
	Ref  record.TaskRef // its subject; the meaning depends on Kind
	Tag  byte           // record.TagTimer, record.TagWall if Due is a wall time, or record.TagHeld
}

// ParseTimer is the inverse of Timer.Key.
func ParseTimer(key []byte) Timer {
	due, kind, ref := record.ParseTimer(key)
	return Timer{due, kind, ref, key[0]}
}

// Key returns the timer's key in the store. It must stay small enough to be inlined, so that the
// key is not allocated.
func (x Timer) Key() []byte {
	key := record.KeyTimer(x.Due, x.Kind, x.Ref)
	key[0] = x.Tag
	return key
}

func (x Timer) item() headcache.Item {
	return headcache.Item{Major: uint64(x.Due), Minor: uint64(x.Kind), Ref: x.Ref}
}

func timerOf(i headcache.Item, tag byte) Timer {
	return Timer{int64(i.Major), record.TimerKind(i.Minor), i.Ref, tag}
}

// TimerOwner says what the Ref of a timer refers to.
type TimerOwner uint8

const (
	OwnerOther TimerOwner = iota
	OwnerJob
	OwnerStep // the timer exists only while a step of the job is in a certain state
)

// timerQueues holds the earliest timers of each key range in memory.
type timerQueues struct {
	elapsed, wall, held *headcache.Window
	preloaded           headcache.Item // the last timer that UpcomingPurges has returned
}

// newTimerQueues returns queues that fill themselves from the store when they are first read.
func newTimerQueues() timerQueues {
	return timerQueues{
		elapsed: headcache.NewUnread(timerWindow),
		wall:    headcache.NewUnread(timerWindow),
		held:    headcache.NewUnread(timerWindow),
	}
}

func (q *timerQueues) of(tag byte) *headcache.Window {
	switch tag {
	case record.TagWall:
		return q.wall
	case record.TagHeld:
		return q.held
	}
	return q.elapsed
}

// SetTimer sets a timer of kind d for an elapsed time. If that time has already come, the timer
// fires in the next entry.
func (t *Tx) SetTimer(due int64, d record.TimerKind, ref record.TaskRef) {
	t.addTimer(Timer{due, d, ref, record.TagTimer})
}

// SetWallTimer is SetTimer for a wall time.
func (t *Tx) SetWallTimer(due int64, d record.TimerKind, ref record.TaskRef) {
	x := Timer{due, d, ref, record.TagTimer}
	if t.Since(meta.VersionTwoClocks) {
		x.Tag = record.TagWall
	}
	t.addTimer(x)
}

// DiskPaused reports whether work that needs disk space must wait; see HoldTimer.
func (t *Tx) DiskPaused() bool { return t.Env.State.DiskPaused() }

// HoldTimer sets a timer of kind d that fires when the disk pause has ended. Work that waits this
// way costs neither log entries nor writes, however long the pause lasts.
func (t *Tx) HoldTimer(d record.TimerKind, ref record.TaskRef) {
	t.addTimer(Timer{0, d, ref, record.TagHeld})
}

// ClearHeldTimer removes a timer that HoldTimer has set, if it still exists.
func (t *Tx) ClearHeldTimer(d record.TimerKind, ref record.TaskRef) {
	t.DropTimer(Timer{0, d, ref, record.TagHeld})
}

func (t *Tx) addTimer(x Timer) {
	t.Set(x.Key(), nil)
	t.Env.timers.of(x.Tag).Push(x.item())
}

// SetTimerSoon sets a timer of kind d that is due in 1 ms, unless the same timer exists, and
// returns the due time.
func (t *Tx) SetTimerSoon(d record.TimerKind, ref record.TaskRef) (due int64) {
	x := Timer{t.Now + 1, d, ref, record.TagTimer}
	if key := x.Key(); t.Get(key) == nil {
		t.SetNew(key, nil) // most are cleared before the next commit, and need no tombstone
		t.Env.timers.elapsed.Push(x.item())
	}
	return x.Due
}

// ClearTimer removes a timer that SetTimer has set, if it still exists.
func (t *Tx) ClearTimer(due int64, d record.TimerKind, ref record.TaskRef) {
	t.DropTimer(Timer{due, d, ref, record.TagTimer})
}

// ClearWallTimer removes a timer that SetWallTimer has set, whether before or after
// VersionTwoClocks.
func (t *Tx) ClearWallTimer(due int64, d record.TimerKind, ref record.TaskRef) {
	t.ClearTimer(due, d, ref)
	if t.Since(meta.VersionTwoClocks) {
		t.DropTimer(Timer{due, d, ref, record.TagWall})
	}
}

// DropTimer removes a timer, if it still exists.
func (t *Tx) DropTimer(x Timer) {
	t.Del(x.Key())
	t.Env.timers.of(x.Tag).Remove(x.item())
}

// DueTimer returns the most overdue timer of both clocks, or else a held timer that may fire. ok is
// false if none is due.
func (t *Tx) DueTimer() (x Timer, ok bool) {
	x, ok = t.firstTimer(record.TagTimer)
	ok = ok && x.Due <= t.Now
	if w, has := t.firstTimer(record.TagWall); has && w.Due <= t.Wall && (!ok || t.Wall-w.Due > t.Now-x.Due) {
		return w, true
	}
	if !ok {
		return t.releasedTimer()
	}
	return x, true
}

// releasedTimer returns a timer that a past disk pause has held.
func (t *Tx) releasedTimer() (Timer, bool) {
	if t.DiskPaused() {
		return Timer{}, false
	}
	return t.firstTimer(record.TagHeld)
}

// NextDue returns when the next timer needs an entry, in elapsed time, or 0 if there is no timer.
func (t *Tx) NextDue() (due int64) {
	if x, ok := t.firstTimer(record.TagTimer); ok {
		due = t.firstUrgent(x.Due)
	}
	if w, ok := t.firstTimer(record.TagWall); ok {
		due = meta.Earliest(due, max(1, t.Env.State.Elapsed(w.Due)))
	}
	if _, ok := t.releasedTimer(); ok {
		due = meta.Earliest(due, max(1, t.Now))
	}
	return due
}

// firstTimer returns the earliest timer of one key range.
func (t *Tx) firstTimer(tag byte) (Timer, bool) {
	first, ok := t.Env.timers.of(tag).First(func(after headcache.Item, n int) (items []headcache.Item) {
		key := timerOf(after, tag).Key()
		t.AscendUncharged(append(key, 0), []byte{key[0] + 1}, n, func(k, _ []byte) { items = append(items, ParseTimer(k).item()) })
		return items
	})
	return timerOf(first, tag), ok
}

// Some work cannot be done at the point where it becomes necessary, because callers further up the
// stack are still using the job. Examples are continue-as-new, and delivering buffered
// signals in order of arrival. An ordinary timer would cost a log entry and a millisecond each
// time. A prompt timer fires as soon as the command or timer that set it returns, and falls back to
// an ordinary timer only if the entry's budget is spent.

// promptTimers lists the prompt timers that the current operation has set. It is empty between
// operations, so a restart cannot lose any.
type promptTimers struct {
	active bool
	list   []Timer
}

// SetPromptTimer sets a timer of kind d that fires right after the current command or timer.
// Outside WithPromptTimers, or if the budget is spent, it fires in 1 ms.
func (t *Tx) SetPromptTimer(d record.TimerKind, ref record.TaskRef) {
	due := t.SetTimerSoon(d, ref)
	if t.prompt.active {
		t.prompt.list = append(t.prompt.list, Timer{due, d, ref, record.TagTimer})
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
			t.Env.Hooks.Fire(t, x.Kind, x.Ref)
		}
	}
	t.prompt = promptTimers{}
}

// Work within one job can also be deferred to the next entry. When a step ends, others start, and
// some read their input at once: a map or fold to count its items, a task to find its fairness key.
// When a task fails for good, all other tasks of its job are canceled. Workers' reports cannot be
// deferred themselves (see Deferrable in fsm/commands.go), so an entry with a thousand reports
// could read a thousand lists, or cancel a thousand large jobs.
//
// Once the entry's budget is spent, such a step therefore stays BLOCKED although its dependencies
// are done, and such a job stays RUNNING although the step that ends it has finished. A timer
// resumes them.

// DeferToNextEntry sets the timer that resumes a job's deferred work in the next entry.
func (t *Tx) DeferToNextEntry(j *job.Job) {
	t.SetTimerSoon(record.TimerDeferredSteps, record.TaskRef{Job: j.ID})
}
