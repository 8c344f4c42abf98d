package kernel

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Start begins a job, or a retried one, or waits for its time: every step without an unfinished
// dependency becomes runnable.
func (t *Tx) Start(j *Job) {
	due := t.MayStart(j)
	if !due {
		t.awaitStart(j)
	} else if t.M.features.JobDue(t, j) {
		return // the end of another job starts it
	}
	t.M.Did.Steps += len(j.Steps)
	t.SpendJob(j)
	for i := range j.Steps {
		s := &j.Steps[i]
		switch {
		case j.State.Ended():
			return // a bad input ended it
		case s.State != record.TaskBlocked && s.State != record.TaskScheduled || !t.ripe(j, uint32(i)):
		case due && j.decides(uint32(i)) && t.Spent():
			s.Due = 0 // it waits for no time any more
			j.touch(uint32(i))
			t.goOnLater(j)
		case due:
			if !t.skip(j, uint32(i)) && !t.delayAgain(j, uint32(i)) && !t.putOff(j, uint32(i)) {
				t.activate(j, uint32(i))
			}
		case s.State == record.TaskBlocked:
			s.set(j.Ref(uint32(i)), record.TaskScheduled)
			s.Due = j.NotBefore
			j.touch(uint32(i))
		}
	}
	if due && t.windDown(j) && !(j.State.Ended() && t.Since(VersionExactCounts)) { // its last step may have ended it; until version 3 such a job was counted twice
		t.succeed(j)
	}
}

// activate makes a step runnable: its dependencies are done, or it is a fold that streams.
func (t *Tx) activate(j *Job, i uint32) {
	if j.Plan.Graph.Races() && t.Since(VersionRerun) && j.needless(i) { // it lost while a pause held it back
		t.stepOver(j, i, record.TaskSkipped)
		return
	}
	t.stopBefore(j, i)
	s, sp, ref := &j.Steps[i], &j.Plan.Steps[i], j.Ref(i)
	s.Due = 0
	j.touch(i)
	switch sp.Step.Kind {
	case dag.StepMap:
		t.activateMap(j, sp, ref)
	case dag.StepFold:
		t.activateFold(j, sp, ref)
	case dag.StepSignal, dag.StepJob, dag.StepJobs, dag.StepExpand, dag.StepCompensate:
		if !t.beginsLater(j, i) {
			t.markStep(j, i, markBegan)
			t.await(j, i)
		}
	case dag.StepSome:
		t.choose(j, i)
	default:
		t.runnable(j, ref, &s.Task)
	}
}

// runnable puts a task into its lane: PENDING.
func (t *Tx) runnable(j *Job, ref record.TaskRef, tk *Task) {
	tk.set(ref, record.TaskPending)
	tk.Session, tk.Due = 0, 0
	t.mark(j, ref, tk)
	t.line(j, ref, tk)
}

// line puts a PENDING task into its lane, unless its job is paused.
func (t *Tx) line(j *Job, ref record.TaskRef, tk *Task) {
	if j.State == record.JobPaused {
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	seq := tk.Seq
	if !sp.Plain() {
		seq = t.Group(j, ref.Step).Seq
	} else if seq == 0 {
		seq = t.NextSeq()
		tk.Seq = seq
	}
	p := t.M.parts[tk.Part] // one that comes back stays where it was
	if p == nil {
		p = t.partitionOf(j, ref)
	}
	tk.Part = p.number()
	t.enqueue(j, ref, seq, p, tk.suspicion)
	t.pending(j, sp, +1)
	t.waitBegan(sp, ref, tk)
}

// unqueue takes a PENDING task out of its lane.
func (t *Tx) unqueue(j *Job, ref record.TaskRef, tk *Task) {
	if j.State == record.JobPaused { // it is in none
		return
	}
	sp := &j.Plan.Steps[ref.Step]
	seq := tk.Seq
	if !sp.Plain() {
		seq = t.Group(j, ref.Step).Seq
	}
	t.dequeue(j, ref, seq, tk.Part, tk.suspicion)
	t.pending(j, sp, -1)
	t.waitOver(ref, tk)
}

// enterRetry puts a task to wait until due.
func (t *Tx) enterRetry(j *Job, ref record.TaskRef, tk *Task, due int64) {
	tk.set(ref, record.TaskRetry)
	tk.Session = 0
	tk.Due = due
	t.SetTimer(due, record.DutyTask, ref)
	if g := t.GroupOf(j, ref); g != nil {
		g.Retry++
		g.dirty = true
	}
	t.mark(j, ref, tk)
}

// leaveRetry undoes enterRetry's counts; the timer is the caller's.
func (t *Tx) leaveRetry(j *Job, ref record.TaskRef, tk *Task) {
	tk.Due = 0
	if g := t.GroupOf(j, ref); g != nil {
		g.Retry--
		g.dirty = true
	}
}

// GroupOf is the group of a task, nil for a plain step's.
func (t *Tx) GroupOf(j *Job, ref record.TaskRef) *Group {
	if j.Plan.Steps[ref.Step].Plain() {
		return nil
	}
	return t.Group(j, ref.Step)
}

// stepDone ends a step with success.
func (t *Tx) stepDone(j *Job, i uint32) { t.stepOver(j, i, record.TaskSuccess) }

// stepOver ends a step with success, or passes it over, and makes runnable what waited for it. The whole of it costs
// the out-degree of the step.
func (t *Tx) stepOver(j *Job, i uint32, how record.TaskState) {
	if j.Plan.Graph.Races() && j.Plan.Steps[i].Step.Kind == dag.StepSome && t.Since(VersionNestedSagas) {
		t.leaveRunning(j, i, how)
	}
	s := &j.Steps[i]
	if s.State != how { // what has not begun is SKIPPED by its cancel
		s.set(j.Ref(i), how)
	}
	j.touch(i)
	skipped := how == record.TaskSkipped && t.Since(VersionRerun)
	if skipped {
		t.skipGroup(j, i, true)
	}
	t.Saw(j)
	j.Left--
	j.Dirty = true
	var ready []dag.StepID
	j.Plan.Graph.Release(dag.StepID(i),
		func(d dag.StepID) int {
			j.Steps[d].Waiting--
			j.touch(uint32(d))
			return int(j.Steps[d].Waiting)
		},
		func(d dag.StepID) { ready = append(ready, d) })
	later := false
	for _, d := range ready {
		if s := &j.Steps[d]; j.State.Ended() || s.State != record.TaskBlocked { // a fold that streams runs already
			continue
		}
		if j.Plan.Steps[d].Step.Finally { // windDown starts it
			continue
		}
		if !j.decides(uint32(d)) || !later && !t.Spent() {
			if t.skip(j, uint32(d)) || t.delay(j, uint32(d)) {
				continue
			}
		}
		if later {
			continue
		}
		if t.Spent() {
			t.goOnLater(j)
			later = true
			continue
		}
		t.Spend(stepCost)
		t.activate(j, uint32(d))
	}
	if skipped {
		t.skipStreams(j, i)
	}
	t.races(j, i)
	if t.windDown(j) && !j.State.Ended() {
		t.succeed(j)
	}
}

// fail ends a job because one of its tasks is dead. e is an error that no attempt has, nil when the last
// attempt says what was wrong.
func (t *Tx) fail(j *Job, at record.TaskRef, e *fsmpb.Error) {
	if j.Failed && j.FailedAt != at && t.Since(VersionRerun) {
		// The job is about to end by an earlier failure (endLater), which a race must not forgive.
		t.endAsFailed(j)
		return
	}
	j.Failed, j.FailedAt = true, at
	if e != nil {
		t.stepError(at, e)
	}
	if s := &j.Steps[at.Step]; !s.State.Ended() {
		if g := t.GroupOf(j, at); g != nil {
			t.cancelGroup(j, at.Step, g, causeFailed)
		}
		s.set(j.Ref(at.Step), record.TaskDead)
		j.touch(at.Step)
	}
	if j.spares(at.Step) {
		j.Failed, j.FailedAt = false, record.TaskRef{}
		t.markStep(j, at.Step, markPassedOver)
		t.stepOver(j, at.Step, record.TaskSkipped)
		return
	}
	t.CancelLive(j, causeFailed)
	t.End(j, record.JobFailure)
}

const (
	retainSuccessMS = 24 * 3_600_000
	retainFailureMS = 7 * 24 * 3_600_000
)

// End moves a job into a terminal state. What it was and its results stay until they are purged.
func (t *Tx) End(j *Job, s record.JobState) {
	if j.State.Ended() && t.Since(VersionEndOnce) {
		panic("fsm: job " + j.ID.String() + " has ended as " + j.State.String() + " and cannot end again as " + s.String())
	}
	j.State = s
	t.unbind(j)
	t.dropHalt(j)
	j.FinishedMS = t.Now
	j.Dirty = true
	t.M.Did.Steps += len(j.Steps)
	kinds(j.Plan.Graph, func(name, _ string) {
		k := t.M.Names.kind(j.Namespace, name)
		k.live--
		t.M.Names.touchKind(k)
	})
	retain := cmp.Or(j.RetainMS, t.Home(j).ageMS(s))
	switch s {
	case record.JobSuccess:
		t.M.State.JobsSucceeded++
		retain = cmp.Or(retain, retainSuccessMS)
	case record.JobFailure:
		t.M.State.JobsFailed++
		retain = cmp.Or(retain, retainFailureMS)
	case record.JobCanceled:
		t.M.State.JobsCanceled++
		retain = cmp.Or(retain, retainFailureMS)
	}
	retain = min(retain, dag.MaxDurationMS) // the sum must not overflow
	t.SetTimer(j.FinishedMS+retain, record.DutyPurge, record.TaskRef{Job: j.ID})
	j.PurgeMS = j.FinishedMS + retain
	t.announceEnd(j)
}

// announceEnd tells clients and features that a job has ended.
func (t *Tx) announceEnd(j *Job) {
	t.Saw(j)
	t.Result.Finished = append(t.Result.Finished, j.finished())
	t.M.features.JobEnded(t, j)
	if !j.Plan.Graph.Compensable() || !Unsettled(t, j.ID) {
		t.M.features.JobSettled(t, j)
	}
}

// CancelLive takes every task of a job out of work: queued tasks leave their lanes, leases are
// revoked. A revoked lease keeps its slot until the worker says that it is done with it.
func (t *Tx) CancelLive(j *Job, cause string) {
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	for i := range j.Steps {
		s, ref := &j.Steps[i], j.Ref(uint32(i))
		t.dropDelay(j, uint32(i))
		if !j.Plan.Steps[i].Plain() {
			if g := t.Group(j, uint32(i)); g != nil {
				t.cancelGroup(j, uint32(i), g, cause)
			}
		} else if !s.State.Ended() {
			t.cancelTask(j, ref, &s.Task, cause)
			continue
		}
		if !s.State.Ended() {
			s.set(ref, leftover(s.State, cause))
			s.Due = 0
			j.touch(uint32(i))
		}
	}
	t.dropStart(j)
}

func (t *Tx) cancelTask(j *Job, ref record.TaskRef, tk *Task, cause string) {
	switch tk.State {
	case record.TaskPending:
		t.unqueue(j, ref, tk)
	case record.TaskRetry:
		t.ClearTimer(tk.Due, record.DutyTask, ref)
		t.leaveRetry(j, ref, tk)
	case record.TaskStarted:
		if tk.copy.Session > 0 {
			t.revoke(j, ref, tk, tk.copy, cause)
			tk.copy.Session = 0
		}
		t.revoke(j, ref, tk, holder{tk.Session, tk.Fence}, cause)
	case record.TaskWaiting:
		t.stopWaiting(j, ref, tk)
	}
	tk.set(ref, leftover(tk.State, cause))
	tk.Session, tk.Due = 0, 0
	t.mark(j, ref, tk)
}

// CancelReason is what a canceler wrote. A job that failed has an error instead.
func (j *Job) CancelReason() string {
	if j.State == record.JobFailure {
		return ""
	}
	return j.Reason
}

// EndReason is why a job is not to go on, for the workers that run parts of it.
func (j *Job) EndReason(g *dag.Graph) string {
	if j.Failed && j.Reason == "" {
		return "step " + g.Step(dag.StepID(j.FailedAt.Step)).Name + " has failed"
	}
	return j.Reason
}

// endReason is why a job has ended, "" when it is not known any more.
func (t *Tx) endReason(id record.JobID) string {
	if j := t.Job(id); j != nil {
		return j.EndReason(j.Plan.Graph)
	}
	return ""
}

func (t *Tx) revoke(j *Job, ref record.TaskRef, tk *Task, h holder, cause string) {
	s := t.M.sessions[h.Session]
	l := s.leases[h.Fence]
	var e *fsmpb.Error
	if j.Failed && j.Reason != "" { // the job was out of time: nobody has canceled it
		e = &fsmpb.Error{Type: "fanfold.Timeout", Message: j.Reason}
	}
	t.keepAttempt(ref, tk, s, h.Fence, l, EndCanceled, e)
	reason := j.EndReason(j.Plan.Graph)
	if cause == causeNotNeeded {
		cause, reason = causeCanceled, "other steps were enough" // a cause that all workers know
		if !j.Plan.Steps[ref.Step].Plain() && !j.needless(ref.Step) {
			reason = "other items were enough"
		}
	}
	t.withdraw(ref, h.Fence, s, l, cause, reason)
}

// cancelGroup cancels the tasks of a map or fold that have records, and parks its cursor. A step that is
// BLOCKED may have a group: its job is being retried, and the group is not counted yet (resumeGroup).
func (t *Tx) cancelGroup(j *Job, step uint32, g *Group, cause string) {
	sp := &j.Plan.Steps[step]
	if s := j.Steps[step].State; s != record.TaskPending && s != record.TaskStarted {
		return
	}
	t.unqueueGroup(j, step, g)
	t.lookNoMore(j, step, g)
	if w := g.Waiting(); w > 0 {
		t.pending(j, sp, -int64(w))
	}
	each := t.eachTask
	if sp.Opts.RunAll {
		each = t.eachLive
		t.Spend(int(g.Dead+g.Left) / DeadPerCost)
	}
	each(j.ID, step, func(ref record.TaskRef, tk *Task) {
		t.Spend(stepCost)
		if !tk.State.Ended() {
			t.cancelTask(j, ref, tk, cause)
		}
	})
	g.Live, g.Held, g.Retry = 0, 0, 0
	g.dirty = true
}

// eachTask calls f for every task record of a step, in shard order.
func (t *Tx) eachTask(id record.JobID, step uint32, f func(ref record.TaskRef, tk *Task)) {
	t.loosenStep(id, step)
	prefix := record.BigEndian.AppendUint32(record.KeyData(id, record.PartTask), step)
	for _, ref := range t.taskRefs(prefix) {
		if h := t.taskRecord(ref); h != nil {
			f(ref, h.Task)
		}
	}
}
