package kernel

import "github.com/fanfold/fanfold/fsm/record"

// What is left to the next entry, inside of a job. When a step ends, others begin, and some of these read their input at once: a map or
// fold for the length of its list, a task for its partition. When a task dies, all others of its job are canceled. The naive way, to do
// all of it, lets a thousand reports that share an entry read a thousand lists, or cancel a thousand large jobs: reports cannot wait
// themselves (canWait). So once the entry's budget is used up, such a step stays BLOCKED with nothing to wait for, such a job RUNNING
// with the step that ends it over, and a timer goes on with them.

// goOnLater arranges for a job to go on in the next entry.
func (t *Tx) goOnLater(j *Job) {
	if due, at := t.Now+1, (record.TaskRef{Job: j.ID}); t.Get(record.KeyTimer(due, record.DutyBegin, at)) == nil {
		t.SetTimer(due, record.DutyBegin, at)
	}
}

// putOff leaves the beginning of a step of a job that starts to the next entry if it would read much. The first in an entry never waits.
func (t *Tx) putOff(j *Job, i uint32) bool {
	sp := &j.Plan.Steps[i]
	switch {
	case !t.Spent(), sp.Plain() && sp.Opts.PartitionBy == "":
		return false
	case !sp.Plain() && (t.known(j).lists.Has(&sp.Step.Input) || t.Group(j, i) != nil): // a group of before is not counted again
		return false
	}
	t.goOnLater(j)
	return true
}

// endLater leaves the end of a job to the next entry: the task at is dead, or discarded, and its step ends in state s. Until then the job is
// failed and RUNNING.
func (t *Tx) endLater(j *Job, at record.TaskRef, s record.TaskState) bool {
	if !t.Spent() || j.spares(at.Step) {
		return false
	}
	j.Failed, j.FailedAt, j.Dirty = true, at, true
	if st := &j.Steps[at.Step]; !st.State.Ended() {
		if g := t.GroupOf(j, at); g != nil {
			t.cancelGroup(j, at.Step, g, causeFailed)
		}
		st.set(j.Ref(at.Step), s)
		j.touch(at.Step)
	}
	t.goOnLater(j)
	return true
}

// goesWithJob cancels a task that dies while the end of its job is left over: one task has ended the job, and a retry goes by that one.
func (t *Tx) goesWithJob(j *Job, ref record.TaskRef, tk *Task) bool {
	if !j.Failed || j.State.Ended() {
		return false
	}
	t.unhold(j, ref)
	tk.set(ref, record.TaskCanceled)
	tk.Session = 0
	t.mark(j, ref, tk)
	return true
}

// FireBegin goes on with a job of which something was left over.
func (t *Tx) FireBegin(id record.JobID) {
	j := t.Job(id)
	switch {
	case j == nil || j.State.Ended():
		return
	case j.Failed && j.Steps[j.FailedAt.Step].State == record.TaskCanceled: // discarded
		t.endAsFailed(j)
		return
	case j.Failed:
		t.fail(j, j.FailedAt, nil)
		return
	case t.Since(VersionRerun) && j.Waits(&t.M.State): // the timer is from before a retry
		return
	case j.Left == 0:
		switch {
		case j.State == record.JobPaused || !t.windDown(j):
		case j.Plan.Graph.Again == nil:
			t.succeed(j)
		default:
			t.turn(j)
		}
		return
	}
	if t.Since(VersionReusedIDs) && t.M.features.JobHeld(t, j) {
		return // the timer was set for an earlier job with this ID
	}
	t.M.Did.Steps += len(j.Steps)
	for i := range j.Steps {
		s := &j.Steps[i]
		if j.State.Ended() {
			return
		}
		if s.State != record.TaskBlocked && s.State != record.TaskScheduled || j.delayed(uint32(i)) || !t.ripe(j, uint32(i)) {
			continue
		}
		if t.Spent() {
			t.goOnLater(j)
			return
		}
		t.Spend(stepCost)
		if !t.skip(j, uint32(i)) && !(j.decides(uint32(i)) && t.delay(j, uint32(i))) {
			t.activate(j, uint32(i))
		}
	}
	if j.Left > 0 {
		t.windDown(j) // for its finally steps
	}
}

// endAsFailed ends a job whose end endLater has deferred.
func (t *Tx) endAsFailed(j *Job) {
	state := record.JobFailure
	if j.Steps[j.FailedAt.Step].State == record.TaskCanceled { // discarded
		state = record.JobCanceled
	}
	t.CancelLive(j, causeFailed)
	t.End(j, state)
}

// putOffs notes the jobs of which something is left over.
func (c *Checker) putOffs() {
	c.M.Disk.Scan([]byte{record.TagTimer}, []byte{record.TagTimer + 1}, func(k, _ []byte) bool {
		if _, d, ref := record.ParseTimer(k); d == record.DutyBegin {
			c.maybe[string(k)] = true
			c.putOff[ref.Job] = true
		}
		return true
	})
}
