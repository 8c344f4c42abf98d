package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// rerun prepares the steps of an ended job for a retry, as dag.Graph.Rerun decides.
func (t *Tx) rerun(j *Job) {
	history := t.history(j)
	t.adoptCompensation(j, history)
	t.forgetFailure(j)
	g := j.Plan.Graph
	j.Left, j.known = 0, nil
	actions := g.Rerun(history)
	t.thawDecisions(j, history, actions)
	for n, action := range actions {
		i, s := uint32(n), &j.Steps[n]
		switch {
		case action.Runs():
			t.rerunStep(j, i, action, history[n])
			j.Left++
		case !history[n].Succeeded && s.State != record.TaskSkipped:
			s.set(j.Ref(i), record.TaskBlocked)
			s.set(j.Ref(i), record.TaskSkipped)
			t.skipGroup(j, i, true)
		}
		s.Waiting = 0
		for _, d := range g.Dependencies(dag.StepID(i)) {
			if !Done(j.Steps[d].State) {
				s.Waiting++
			}
		}
		j.touch(i)
	}
}

// forgetFailure clears what ended the job. A map that stopped below VersionRerun learns here which
// item failed it.
func (t *Tx) forgetFailure(j *Job) {
	if !j.Failed {
		return
	}
	if key := record.KeyAttempt(j.FailedAt, StepErrorNumber); t.Get(key) != nil {
		t.Del(key) // the step failed, not one of its items
	} else if g := t.GroupOf(j, j.FailedAt); g != nil && !j.Plan.Steps[j.FailedAt.Step].Opts.RunAll {
		g.fatal, g.dirty = j.FailedAt.Shard+1, true
	}
	j.Failed, j.FailedAt = false, record.TaskRef{}
}

// rerunStep makes a step BLOCKED, with as much of its past as the action keeps.
func (t *Tx) rerunStep(j *Job, i uint32, action dag.RerunAction, h dag.StepHistory) {
	s, sp, ref := &j.Steps[i], &j.Plan.Steps[i], j.Ref(i)
	if h.Began && s.delayDue == 0 && sp.Opts.DelayMS > 0 {
		s.delayDue = t.Now // it elapsed before due times were stored
	}
	if h.Began && len(sp.Step.When) > 0 && !h.NotTaken {
		s.marks |= markTaken // likewise
	}
	if key := record.KeyAttempt(ref, StepErrorNumber); j.Plan.Graph.Races() && t.Get(key) != nil {
		t.Del(key) // a race went on without this step
	}
	switch {
	case action != dag.RerunResume:
		t.startClean(j, i, h)
		if action == dag.RerunReset {
			s.marks, s.delayDue = 0, 0
		}
	case h.Succeeded: // compensated child jobs run again in place and deliver a new result
		j.Bytes -= DecodeResult(j.ResultOf(t, ref)).Value.Size()
		t.dropResult(j, ref)
	case h.Began && t.streams(j, i) && (s.marked(markMissedItems) || s.State == record.TaskSkipped):
		t.clearGroup(j, i)
	}
	t.skipGroup(j, i, false)
	t.M.lists.Delete(ref)
	s.marks &^= markCompensated | markMissedItems | markLosersHandled | markPassedOver
	s.set(ref, record.TaskBlocked)
	s.Attempts, s.Crashes, s.Seq, s.Due, s.since = 0, 0, 0, 0, 0
}

// startClean removes what a step has produced and gives it a new idempotency key.
func (t *Tx) startClean(j *Job, i uint32, h dag.StepHistory) {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	if sp.Step.Waits() {
		t.M.features.StepCleared(t, j, i)
	}
	switch {
	case !sp.Plain():
		t.clearGroup(j, i)
	case h.Began || sp.Step.Waits():
		t.clearStep(j, i)
		t.dropSaved(j.Ref(i), &s.Task)
	}
	if h.Began || h.Compensated {
		s.epoch = min(s.epoch+1, maxEpoch)
	}
	s.Fence = record.Fence{}
	s.marks &^= markBegan
}

// clearGroup removes a map or fold with the attempts and checkpoints of its tasks. What an
// operator has set for it (SetMap) waits for its next group.
func (t *Tx) clearGroup(j *Job, i uint32) {
	g := t.Group(j, i)
	if g == nil {
		return
	}
	if g.tuned != (tuned{}) {
		t.Set(keyTuning(j.Ref(i)), (&Group{tuned: g.tuned}).encode())
	}
	t.clearStep(j, i)
	t.dropStepPart(j, i, record.PartAttempt)
	t.dropStepPart(j, i, record.PartSaved)
}

func keyTuning(step record.TaskRef) []byte { return append(keyOther(step.Job, step.Step), 't') }

// restoreTuning gives a new group the settings that clearGroup has kept.
func (t *Tx) restoreTuning(j *Job, i uint32, g *Group) {
	if j.Steps[i].epoch == 0 && !j.alters {
		return
	}
	if b := t.Get(keyTuning(j.Ref(i))); b != nil {
		g.tuned = DecodeGroup(b).tuned
		t.Del(keyTuning(j.Ref(i)))
	}
}

// clearStep removes the results of a step, and for a map or fold its group and its tasks.
func (t *Tx) clearStep(j *Job, i uint32) {
	if j.result != nil {
		j.Bytes -= DecodeResult(j.result).Value.Size()
		j.result, j.Dirty = nil, true
	}
	t.dropStepPart(j, i, record.PartResult)
	if j.Plan.Steps[i].Plain() {
		return
	}
	t.eachTask(j.ID, i, func(ref record.TaskRef, _ *Task) { t.dropTask(ref) })
	t.dropStepPart(j, i, record.PartNode)
	t.Group(j, i) // allocates j.groups
	j.groups[i] = nil
	t.Del(record.KeyGroup(j.ID, i))
	t.M.lists.Delete(j.Ref(i))
}

// dropStepPart deletes a step's keys in one part of its job's data.
func (t *Tx) dropStepPart(j *Job, i uint32, part byte) {
	t.Scan(record.BigEndian.AppendUint32(record.KeyData(j.ID, part), i), func(k, v []byte) bool {
		if part == record.PartResult {
			j.Bytes -= DecodeResult(v).Value.Size()
			j.Dirty = true
		}
		t.Del(k)
		t.Spend(KeyCost)
		return true
	})
}

// skipGroup records whether a map or fold that began was skipped, so that expressions do not take
// its partial results for its result.
func (t *Tx) skipGroup(j *Job, i uint32, skipped bool) {
	if g := t.GroupOf(j, j.Ref(i)); g != nil && g.skipped != skipped {
		g.skipped, g.dirty = skipped, true
	}
}

// fatalTask returns the task whose death stopped a group, if there is one. Other dead tasks were
// tolerated and stay dead.
func (t *Tx) fatalTask(j *Job, step uint32, g *Group) (fatal record.TaskRef) {
	if g.fatal > 0 {
		fatal = record.TaskRef{Job: j.ID, Step: step, Shard: g.fatal - 1}
		g.fatal = 0
		return fatal
	}
	// Below VersionRerun a group did not record it. It is the one dead task that is not counted.
	var dead uint64
	var last record.Fence
	t.eachTask(j.ID, step, func(ref record.TaskRef, tk *Task) {
		if tk.State != record.TaskDead {
			return
		}
		if dead++; tk.Fence.Index >= last.Index {
			fatal, last = ref, tk.Fence
		}
	})
	if dead <= g.Dead-g.Discarded {
		return record.TaskRef{}
	}
	return fatal
}
