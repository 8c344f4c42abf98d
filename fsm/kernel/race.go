package kernel

import (
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step of the kind some goes on as soon as enough of its values are there. What nobody needs any more then is canceled, or goes on, and may
// fail: its job does not. Such steps are SKIPPED in the end.

// causeNotNeeded is the cause of a revoke: others were enough.
const causeNotNeeded = "NOT_NEEDED"

// progress describes a step to the pure decisions of package dag.
func (j *Job) progress(i dag.StepID) dag.StepProgress {
	s := &j.Steps[i]
	succeeded := s.State == record.TaskSuccess
	return dag.StepProgress{
		Ended: s.State.Ended(), Done: Done(s.State), Succeeded: succeeded, Skipped: s.State == record.TaskSkipped,
		// A wait keeps its Seq on success from VersionSignalBuffers on, so a guard that succeeded
		// before the upgrade closes nothing.
		Chosen:      succeeded && s.Seq != 0,
		LeftRunning: s.marked(markLeftRunning), Spared: j.spared(uint32(i)),
	}
}

func (j *Job) some(race uint32) (arrived []int, open int) {
	return j.Plan.Graph.RaceValues(dag.StepID(race), j.progress)
}

func (j *Job) needless(i uint32) bool { return j.Plan.Graph.Needless(dag.StepID(i), j.progress) }

// spares reports whether a running job can continue although a step has failed.
func (j *Job) spares(i uint32) bool {
	g := j.Plan.Graph
	return g.Races() && !j.State.Ended() && g.CanSpare(dag.StepID(i), j.progress)
}

// ripe reports whether a step can begin: what it needs is done, or as much of it as it takes.
func (t *Tx) ripe(j *Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	if s.Waiting == 0 || step.Kind != dag.StepSome || s.State.Ended() {
		return s.Waiting == 0 && !step.Finally // windDown starts those
	}
	for c := range step.When {
		if !step.When[c].Of.Ready(func(d dag.StepID) bool { return Done(j.Steps[d].State) }) {
			return false
		}
	}
	t.M.Did.Steps += len(step.Input.Any)
	there, open := j.some(i)
	return len(there) >= step.Enough() || len(there)+open < step.Enough()
}

// choose ends a step of the kind some with the values that are there.
func (t *Tx) choose(j *Job, i uint32) {
	step := j.Plan.Steps[i].Step
	there, _ := j.some(i)
	if len(there) < step.Enough() {
		t.fail(j, j.Ref(i), tooFew(step, len(there)))
		return
	}
	there = there[:step.Enough()]
	t.flushGroups(j)
	w := &limited{max: BlobMax}
	w.buf = append(w.buf, `{"values":[`...)
	var err error
	for n, at := range there {
		if n > 0 {
			w.buf = append(w.buf, ',')
		}
		if err == nil {
			err = dag.Render(w, &step.Input.Any[at], j.source(t.M, t))
		}
	}
	w.buf = append(w.buf, `],"of":[`...)
	for n, at := range there {
		if n > 0 {
			w.buf = append(w.buf, ',')
		}
		w.buf = strconv.AppendInt(w.buf, int64(at), 10)
	}
	t.Spend(len(w.buf) / ReadPerCost)
	if err != nil {
		t.fail(j, j.Ref(i), &fsmpb.Error{Type: "fanfold.BadInput", Message: "step " + step.Name + " takes the first values that are there: " + err.Error()})
		return
	}
	t.Arrived(j, i, append(w.buf, "]}"...))
}

func tooFew(s *dag.Step, n int) *fsmpb.Error {
	return &fsmpb.Error{Type: "fanfold.TooFew", Message: "step " + s.Name + " needs " + strconv.Itoa(s.Enough()) + " of " + strconv.Itoa(len(s.Input.Any)) +
		" values, and only " + strconv.Itoa(n) + " can be had"}
}

// races looks whether steps of the kind some have enough now that a step is over.
func (t *Tx) races(j *Job, over uint32) {
	if !j.Plan.Graph.Races() {
		return
	}
	if j.Plan.Steps[over].Step.Kind == dag.StepSome {
		t.callOff(j, over)
	}
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(over)) {
		i := uint32(d)
		switch s := &j.Steps[i]; {
		case j.State.Ended():
			return
		case s.Waiting == 0 || s.State != record.TaskBlocked || !t.ripe(j, i):
		case t.Spent():
			t.goOnLater(j)
		case !t.skip(j, i):
			t.activate(j, i)
		}
	}
}

// callOff cancels what nobody needs now that a step of the kind some is over. What has not begun is skipped when its turn comes (needless).
func (t *Tx) callOff(j *Job, race uint32) {
	for i := range race {
		s := &j.Steps[i]
		if j.State.Ended() {
			return
		}
		if s.State.Ended() || s.State == record.TaskBlocked || !j.needless(i) {
			continue
		}
		t.callOffStep(j, i)
	}
	if !j.State.Ended() && j.Plan.Graph.Compensable() {
		t.M.features.RaceDecided(t, j)
	}
}

// leaveRunning marks the steps that a race which is about to end must not cancel, and unmarks the
// others in its branches. It runs before the race has its state, so needless still reports what
// other races have decided.
func (t *Tx) leaveRunning(j *Job, race uint32, how record.TaskState) {
	g := j.Plan.Graph
	won := how == record.TaskSuccess
	if won && g.Steps[race].Options.LetRun {
		return
	}
	var left []dag.StepID
	letRun := func(s dag.Step) bool { return s.Options.LetRun }
	if slices.ContainsFunc(g.Steps[:race], letRun) {
		history := t.history(j)
		if won {
			history[race].Succeeded, history[race].Winners = true, winners(j.source(t.M, t), j.Ref(race))
		}
		left = slices.DeleteFunc(g.LeftRunning(dag.StepID(race), history), func(d dag.StepID) bool { return j.needless(uint32(d)) })
	}
	for i := range race {
		if s := &j.Steps[i]; s.marked(markLeftRunning) && g.InRace(dag.StepID(i), dag.StepID(race)) {
			s.marks &^= markLeftRunning
			j.touch(i)
		}
	}
	for _, d := range left {
		t.markStep(j, uint32(d), markLeftRunning)
	}
}

// callOffStep cancels a step that has begun, or waits for its delay, and skips it.
func (t *Tx) callOffStep(j *Job, i uint32) {
	s, ref := &j.Steps[i], j.Ref(i)
	t.Spend(stepCost)
	t.dropDelay(j, i)
	if j.Plan.Steps[i].Plain() {
		t.cancelTask(j, ref, &s.Task, causeNotNeeded)
	} else {
		if g := t.Group(j, i); g != nil {
			t.cancelGroup(j, i, g, causeNotNeeded)
		}
		s.set(ref, record.TaskCanceled)
		s.Due = 0
	}
	t.stepOver(j, i, record.TaskSkipped)
}

// spared reports whether a step that was passed over had begun, and failed.
func (j *Job) spared(i uint32) bool {
	s := &j.Steps[i]
	return s.State == record.TaskSkipped && (s.Attempts+s.Crashes > 0 || s.marked(markPassedOver))
}
