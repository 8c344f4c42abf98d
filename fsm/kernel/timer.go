package kernel

import "github.com/fanfold/fanfold/fsm/record"

// dropTimer removes a timer, which need not be there any more.
func (t *Tx) dropTimer(key []byte) {
	due, d, ref := record.ParseTimer(key)
	if key[0] == record.TagWall {
		t.takeWallTimer(item{a: uint64(due), b: uint64(d), ref: ref})
	} else {
		t.ClearTimer(due, d, ref)
	}
}

const (
	timerWindow = 4096
	// FireMax bounds the timers that one entry fires; what is left fires in the next.
	FireMax = 1000
	// fireWork bounds their work: the ticks that schedules step over, and the steps of the jobs that they make. After an
	// outage a thousand schedules have hundreds of ticks each to look at. The duty that passes it is the last.
	fireWork = 50_000
)

// SetTimer arranges for duty d. Times not after the machine's clock fire with the next entry.
func (t *Tx) SetTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.Set(record.KeyTimer(due, d, ref), nil)
	t.M.timers.push(item{a: uint64(due), b: uint64(d), ref: ref})
}

func (t *Tx) ClearTimer(due int64, d record.Duty, ref record.TaskRef) {
	t.Del(record.KeyTimer(due, d, ref))
	t.M.timers.remove(item{a: uint64(due), b: uint64(d), ref: ref})
}

func (t *Tx) firstTimer() (item, bool) {
	return t.M.timers.first(func(after item, n int) []item {
		return t.timersAfter(record.KeyTimer(int64(after.a), record.Duty(after.b), after.ref), n)
	})
}

// timersAfter reads up to n timers of an order after a key of it.
func (t *Tx) timersAfter(key []byte, n int) (items []item) {
	t.ascend(append(key, 0), []byte{key[0] + 1}, n, func(k, _ []byte) {
		due, d, ref := record.ParseTimer(k)
		items = append(items, item{a: uint64(due), b: uint64(d), ref: ref})
	})
	return items
}

// fire does what is due by the machine's times, up to FireMax duties, fireWork and the entry's budget, earliest first.
func (t *Tx) fire() {
	t.Work = 0
	for n := 0; ; n++ {
		i, byWall, ok := t.dueTimer()
		if !ok {
			t.M.doing.fireNoMore()
			return
		}
		if n == FireMax || t.Work >= fireWork || t.Spent() {
			t.Result.More = true
			t.M.doing.fireNoMore()
			return
		}
		t.M.doing.fire(i, byWall)
		t.enter(site{phaseTimer, uint64(n), i.ref})
		t.fireOne(i, byWall)
		t.op.site = site{}
	}
}

func (t *Tx) fireOne(i item, byWall bool) {
	d := record.Duty(i.b)
	t.op.duty = d
	if r := t.recovery.find(t.op.site); r != nil && !t.remedyTimer(r, timerKey(i, byWall)) {
		return
	}
	if t.M.Opts.OnCommand != nil {
		t.M.Opts.OnCommand(nil)
	}
	if byWall {
		t.takeWallTimer(i)
	} else {
		t.ClearTimer(int64(i.a), d, i.ref)
	}
	t.M.State.TimersFired++
	t.M.Did.Visits++
	t.Spend(2 * KeyCost)
	if t.outlivesQuarantine(d, i.ref) {
		return
	}
	t.M.features.Fire(t, d, i.ref)
	if t.M.Opts.AfterOperation != nil {
		name, owner := describeTimer(d)
		if owner == ownerOther {
			i.ref.Job = record.JobID{}
		}
		t.planted(name, i.ref.Job)
	}
}

func timerKey(i item, byWall bool) []byte {
	if byWall {
		return record.KeyWallTimer(int64(i.a), record.Duty(i.b), i.ref)
	}
	return record.KeyTimer(int64(i.a), record.Duty(i.b), i.ref)
}

// FireTask ends a task's backoff. Invariant: the timer exists only while the task is in RETRY.
func (t *Tx) FireTask(ref record.TaskRef) {
	j := t.Job(ref.Job)
	tk := t.Task(j, ref)
	t.leaveRetry(j, ref, tk)
	if !tk.Suspect() {
		tk.Seq = 0 // a plain task waits behind those that came meanwhile
	}
	t.runnable(j, ref, tk)
}
