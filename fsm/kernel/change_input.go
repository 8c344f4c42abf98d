package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// ChangeInput gives a job that has not ended another input, or one of its tasks that waits. Attempts that begin later get it; what is done stays as
// it is. Proposed for Client.ChangeInput.
//
// Refusals: NOT_FOUND (the job, the step, a blob), TOO_LARGE, INVALID (the step is no plain task), CONFLICT (it has ended; the step runs, or goes over
// the input as a list, or would be undone with another input than it had).
// Again: answers the job's state.
func ChangeInput(t *Tx, c *fsmpb.ChangeInput) Answer {
	j := t.Lookup(c.Job)
	switch {
	case !t.Since(VersionSteer):
		return No(CodeInvalid, "changing an input needs cluster version %d: run `fanfold cluster upgrade finish`", VersionSteer)
	case j == nil:
		return UnknownJob(c.Job)
	case j.State.Ended():
		return No(CodeConflict, "job %s has ended as %s: use `fanfold job fork` to start a new job with another input", j.ID, j.State)
	}
	input, r := t.CheckValue(c.Input, j.ID)
	switch {
	case r != nil:
	case c.Step != "":
		r = t.changeTask(j, c.Step, input)
	default:
		r = t.changeJob(j, input)
	}
	if r != nil {
		return Answer{Refusal: r}
	}
	j.alters, j.Dirty = true, true
	t.followInput(j, c.Step)
	t.Saw(j)
	return Answer{Job: j.ID, State: j.State}
}

// Altered reports whether the input of the job or of one of its tasks was changed.
func (j *Job) Altered() bool { return j.alters }

func keyOther(id record.JobID, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, record.PartOther), step)
}

// changeTask gives a task an input in place of what its graph says.
func (t *Tx) changeTask(j *Job, name string, input Value) *Refusal {
	id, ok := j.Plan.Graph.Lookup(name)
	if !ok {
		return Refuse(CodeNotFound, "job %s has no step %.100q: `fanfold job show` lists them", j.ID, name)
	}
	i := uint32(id)
	switch s := j.Plan.Steps[i].Step; {
	case s.Kind != dag.StepTask:
		return Refuse(CodeInvalid, "step %s is a %s, and only a single task can have its own input: change the job's input instead", name, s.Kind)
	case input.Blob != nil:
		return Refuse(CodeTooLarge, "a changed task input is limited to %d bytes: pass a reference to large values", InlineMax)
	case j.Steps[i].State.Ended():
		return Refuse(CodeConflict, "step %s of job %s is %s: `fanfold job fork --from %s` runs it again in a new job", name, j.ID, j.Steps[i].State, name)
	}
	if r := t.mayChange(j, i); r != nil {
		return r
	}
	t.Set(keyOther(j.ID, i), encodeValue(input))
	return nil
}

// mayChange refuses another input for a step that works with the one it has.
func (t *Tx) mayChange(j *Job, i uint32) *Refusal {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	begun := s.Attempts+s.Crashes > 0
	switch s.State {
	case record.TaskStarted:
		return Refuse(CodeConflict, "step %s of job %s is running with its current input: `fanfold job pause` lets it finish and starts nothing else", sp.Step.Name, j.ID)
	case record.TaskSuccess:
		begun = true
	case record.TaskPending:
		if !j.groupIsNew(t, i) {
			return Refuse(CodeConflict, "step %s of job %s is processing its list, which cannot change: `fanfold job fork --from %s` starts it over with another", sp.Step.Name, j.ID, sp.Step.Name)
		}
	case record.TaskWaiting:
		if sp.Opts.Subject != "" {
			return Refuse(CodeConflict, "step %s of job %s is waiting for a signal whose subject comes from its input: `fanfold job fork` starts a new job with another input", sp.Step.Name, j.ID)
		}
		if sp.Step.Kind == dag.StepJobs {
			return Refuse(CodeConflict, "step %s of job %s is processing its list, which cannot change: `fanfold job fork --from %s` starts it over with another", sp.Step.Name, j.ID, sp.Step.Name)
		}
	}
	if t.Since(VersionRerun) && !s.Compensated() {
		t.flushGroups(j)
		began := j.began(j.source(t.M, t), i)
		if over := !sp.Plain() || sp.Step.Kind == dag.StepJobs; over && began && (s.State != record.TaskPending || t.emptyFoldRan(j, i)) && s.State != record.TaskSuccess {
			// It lost a race, or waits for its turn after a retry; it may still resume.
			return Refuse(CodeConflict, "step %s of job %s has processed a part of its list, so the list cannot change: `fanfold job fork --from %[1]s` starts it over with another", sp.Step.Name, j.ID)
		}
		if sp.Step.Compensable() && (begun || began && sp.Plain()) {
			return Refuse(CodeConflict, "step %s of job %s may have to be compensated with the input that it had: `fanfold job fork` starts another job with a new one", sp.Step.Name, j.ID)
		}
	}
	if begun && sp.Step.Undo != nil {
		return Refuse(CodeConflict, "step %s of job %s may have to be compensated with the input that it had: `fanfold job fork` starts another job with a new one", sp.Step.Name, j.ID)
	}
	return nil
}

// emptyFoldRan reports whether the one task of a pending fold over an empty list has had an
// attempt. The group's counters do not show it.
func (t *Tx) emptyFoldRan(j *Job, i uint32) bool {
	if j.Plan.Steps[i].Step.Kind != dag.StepFold {
		return false
	}
	tk := t.Task(j, record.TaskRef{Job: j.ID, Step: i, Shard: dag.Node{Level: 1}.Shard()})
	return tk != nil && tk.Fence != (record.Fence{})
}

// changeJob replaces the input of a job. Lists of which no item has begun are counted anew, and dates are looked at again.
func (t *Tx) changeJob(j *Job, input Value) *Refusal {
	t.SpendJob(j)
	t.M.Did.Steps += len(j.Steps)
	var lists, dates []uint32
	for i := range j.Steps {
		i := uint32(i)
		if !t.readsInput(j, i) {
			continue
		}
		if r := t.mayChange(j, i); r != nil {
			return r
		}
		switch {
		case j.Steps[i].State == record.TaskPending && !j.Plan.Steps[i].Plain():
			lists = append(lists, i)
		case j.delayed(i) && j.Plan.Steps[i].Step.Until != nil && t.Get(j.delayKey(i)) != nil:
			dates = append(dates, i)
		}
	}
	if t.Since(VersionRerun) {
		if j.Opts.ForkTakes {
			var r *Refusal
			if input, r = t.forkInput(j, input); r != nil {
				return r
			}
		}
		t.freezeDecisions(j)
		j.alters = true
	}
	for _, i := range lists {
		for _, d := range j.Plan.Graph.Dependents(dag.StepID(i)) {
			if t.streams(j, uint32(d)) && j.Steps[d].State == record.TaskPending {
				t.leaveList(j, uint32(d))
			}
		}
		t.leaveList(j, i)
	}
	t.ReplaceInput(j, input)
	j.known = nil
	for i := range j.Steps {
		t.M.lists.Delete(j.Ref(uint32(i)))
	}
	for _, i := range dates {
		t.dropDelay(j, i)
		j.Steps[i].Due = 0
		if !j.State.Ended() && !t.delay(j, i) {
			t.activate(j, i)
		}
	}
	for _, i := range lists {
		if !j.State.Ended() {
			t.activate(j, i)
		}
	}
	return nil
}

// readsInput reports whether a step depends on the job's input.
func (t *Tx) readsInput(j *Job, i uint32) bool {
	s := j.Plan.Steps[i].Step
	if j.Opts.ForkTakes && t.Since(VersionRerun) {
		return s.ReadsForkInput()
	}
	return s.Reads(dag.OpInput)
}

// leaveList takes a map or fold of which nothing has begun back to before it was looked at.
func (t *Tx) leaveList(j *Job, i uint32) {
	g := t.Group(j, i)
	if t.Since(VersionRerun) {
		t.cancelGroup(j, i, g, causeNotNeeded) // a fold over an empty list has queued its one node
		t.clearGroup(j, i)
	} else {
		t.unqueueGroup(j, i, g)
		t.pending(j, &j.Plan.Steps[i], -int64(g.Waiting()))
		t.clearStep(j, i)
	}
	j.Steps[i].set(j.Ref(i), record.TaskBlocked)
	j.touch(i)
}

// ReplaceInput gives a job another input.
func (t *Tx) ReplaceInput(j *Job, input Value) {
	old := j.InputOf(t, j.ID)
	if old.Blob != nil && (input.Blob == nil || input.Blob.ID != old.Blob.ID) {
		t.DropBlob(old.Blob.ID)
		t.Del(record.KeyOwned(j.ID, old.Blob.ID))
		j.Blobs--
	}
	t.TallyOut(j)
	j.Bytes += input.Size() - old.Size()
	j.Dirty = true
	t.TallyIn(j)
	t.DropInput(j)
	t.SetInput(j, input)
	t.Claim(input, j)
}
