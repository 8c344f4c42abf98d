package kernel

import "github.com/fanfold/fanfold/fsm/fsmpb"

// A worker of short tasks is granted some beyond its slots (slotGroup.Prefetch), which wait in it. Some tasks must not wait there:
// they have to begin when they are granted. While one of these is in a queue, runnable, nobody is granted anything of that queue beyond
// the slots.
//
// The naive way, to grant everything else beyond the slots, leaves a slot taken for as long as there is other work, and the task that needs
// one waits for ever. The next one, to hold the room back only when it is that task's turn, makes what can be granted depend on the order, which
// changes as time goes by, when nobody looks.

// shortAttemptMS: of an attempt that may last less, what it waits in a worker is too much.
const shortAttemptMS = 1000

// beginsAtGrant reports whether a step's tasks have to begin when they are granted, because their start is of consequence. It does not change
// while the job lives.
func (j *Job) beginsAtGrant(sp *StepPlan) bool {
	if ms := attemptLimit(&sp.Opts); ms > 0 && ms < shortAttemptMS || sp.Opts.QueueWaitMS > 0 {
		return true
	}
	if j.once && sp.Retry.CrashLimit == 1 { // the cluster cannot tell whether a prefetched task has run
		return true
	}
	o := j.Opts
	return o.GetStartByMs() > 0 || o.GetStartWithinMs() > 0 || endsAtStart(o.GetUnique())
}

// endsAtStart reports whether the start of a job changes what its key does to others.
func endsAtStart(u *fsmpb.Unique) bool {
	return u.GetMode() == fsmpb.Unique_UNIQUE && u.GetScope() == fsmpb.Unique_UNTIL_START || u.GetMode() == fsmpb.Unique_KEEP_LATEST
}

// exactWaits counts the runnable tasks that have to begin when they are granted. What waits beside the last one may go beyond the slots again.
func (t *Tx) exactWaits(j *Job, q *Queue, sp *StepPlan, kind uint32, delta int64) {
	exact := j.beginsAtGrant(sp)
	if exact {
		q.exact = uint64(int64(q.exact) + delta)
		t.M.Names.TouchQueue(q)
	}
	if delta < 0 && (exact && q.exact == 0 || len(t.M.Names.kindAt(kind).limits) > 0) {
		t.M.Look(q)
	}
}
