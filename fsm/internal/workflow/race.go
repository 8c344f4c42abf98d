package workflow

import (
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// decideRace finishes a race (a step of kind dag.StepSome) with the values that have arrived, or
// fails it if there are too few.
func decideRace(t *txn.Tx, j *job.Job, i uint32) {
	step := j.Plan.Steps[i].Step
	arrived, _ := j.RaceValues(i)
	if len(arrived) < step.Enough() {
		failStep(t, j, j.Ref(i), tooFewValuesError(step, len(arrived)))
		return
	}
	arrived = arrived[:step.Enough()]
	t.FlushGroups(j)
	w := &job.CappedBuffer{Max: job.MaxBlob}
	w.Buf = append(w.Buf, `{"values":[`...)
	var err error
	for n, at := range arrived {
		if n > 0 {
			w.Buf = append(w.Buf, ',')
		}
		if err == nil {
			err = dag.Render(w, &step.Input.Any[at], t.SourceFor(j, t))
		}
	}
	w.Buf = append(w.Buf, `],"of":[`...)
	for n, at := range arrived {
		if n > 0 {
			w.Buf = append(w.Buf, ',')
		}
		w.Buf = strconv.AppendInt(w.Buf, int64(at), 10)
	}
	t.Spend(len(w.Buf) / txn.ReadBytesPerCost)
	if err != nil {
		failStep(t, j, j.Ref(i),
			&fsmpb.Error{Type: "fanfold.BadInput", Message: "step " + step.Name + " takes the first values that are there: " + err.Error()})
		return
	}
	CompleteWait(t, j, i, append(w.Buf, "]}"...))
}

// mayBeSkipped reports whether conditions may yet skip all branches of a race. Suppose that a race
// needs two of two values, and one branch has been skipped. The race cannot succeed, but it has to
// wait: it fails if the other branch is taken, and is skipped if that is skipped too. Failing it at
// once would make the outcome depend on which condition is evaluated first.
func mayBeSkipped(t *txn.Tx, j *job.Job, race uint32) bool {
	g := j.Plan.Graph
	if !t.Since(meta.VersionSkippedRace) || g.Steps[race].Enough() < 2 || g.HasSpared(dag.StepID(race), j.Progress) {
		return false
	}
	t.SpendSteps(j)
	skippable := make([]bool, race)
	may := func(d dag.StepID) bool { return skippable[d] }
	for i := range skippable {
		s, step := &j.Steps[i], &g.Steps[i]
		taken, _ := s.Decided()
		switch s.State {
		case record.TaskSkipped:
			skippable[i] = true
		case record.TaskBlocked, record.TaskScheduled:
			skippable[i] = (len(step.When) > 0 && !taken) || step.Lacks(may)
		}
	}
	return g.Steps[race].Input.Lacks(may)
}

// recheckRaces is called when a step turns out not to be skipped. That may decide a race for which
// mayBeSkipped held, and which is not a direct dependent of the step.
func recheckRaces(t *txn.Tx, j *job.Job, taken uint32) {
	if !t.Since(meta.VersionSkippedRace) {
		return
	}
	for _, race := range j.Plan.Quorums {
		if race <= taken || j.Steps[race].State != record.TaskBlocked {
			continue
		}
		t.Spend(1 + len(j.Plan.Steps[race].Step.Input.Any)/16)
		if arrived, open := j.RaceValues(race); len(arrived)+open < j.Plan.Steps[race].Step.Enough() {
			t.SetPromptTimer(record.TimerDeferredSteps, record.TaskRef{Job: j.ID})
			return
		}
	}
}

func tooFewValuesError(s *dag.Step, n int) *fsmpb.Error {
	return &fsmpb.Error{Type: "fanfold.TooFew", Message: "step " + s.Name + " needs " + strconv.Itoa(s.Enough()) + " of " + strconv.Itoa(len(s.Input.Any)) +
		" values, and only " + strconv.Itoa(n) + " can be had"}
}

// advanceRaces is called when a step has finished. If the step is a race, its losers are canceled.
// Races that depend on the step are activated if they can now be decided.
func advanceRaces(t *txn.Tx, j *job.Job, finished uint32) {
	if !j.Plan.Graph.Races() {
		return
	}
	if j.Plan.Steps[finished].Step.Kind == dag.StepSome {
		cancelRaceLosers(t, j, finished)
	}
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(finished)) {
		i := uint32(d)
		switch s := &j.Steps[i]; {
		case j.State.Ended():
			return
		case s.Waiting == 0 || s.State != record.TaskBlocked || !isReady(t, j, i):
		case t.Spent():
			t.DeferToNextEntry(j)
		case !SkipIfNotNeeded(t, j, i):
			Activate(t, j, i)
		}
	}
}

// cancelRaceLosers cancels the steps that a finished race no longer needs. Losers that are still
// BLOCKED are skipped later, by SkipIfNotNeeded.
func cancelRaceLosers(t *txn.Tx, j *job.Job, race uint32) {
	for i := range race {
		s := &j.Steps[i]
		if j.State.Ended() {
			return
		}
		if s.State.Ended() || s.State == record.TaskBlocked || !j.LostRace(i) {
			continue
		}
		CancelAndSkipStep(t, j, i)
	}
	if !j.State.Ended() && j.Plan.Graph.Compensable() {
		t.Env.Hooks.RaceDecided(t, j)
	}
}

// markLeftRunning marks the steps that a finishing race must not cancel, because a race with the
// option LetRun depends on them (dag.Graph.LeftRunning). It unmarks the other steps of its
// branches. It runs before the race's state is set, so that Job.LostRace reflects only the
// decisions of other races.
func markLeftRunning(t *txn.Tx, j *job.Job, race uint32, how record.TaskState) {
	g := j.Plan.Graph
	won := how == record.TaskSuccess
	if won && g.Steps[race].Options.LetRun {
		return
	}
	var left []dag.StepID
	letRun := func(s dag.Step) bool { return s.Options.LetRun }
	if slices.ContainsFunc(g.Steps[:race], letRun) {
		history := t.History(j)
		if won {
			history[race].Succeeded, history[race].Winners = true, job.Winners(t.SourceFor(j, t), j.Ref(race))
		}
		left = slices.DeleteFunc(g.LeftRunning(dag.StepID(race), history), func(d dag.StepID) bool { return j.LostRace(uint32(d)) })
	}
	for i := range race {
		if s := &j.Steps[i]; s.Marked(job.MarkLeftRunning) && g.InRace(dag.StepID(i), dag.StepID(race)) {
			s.Marks &^= job.MarkLeftRunning
			j.Touch(i)
		}
	}
	for _, d := range left {
		t.MarkStep(j, uint32(d), job.MarkLeftRunning)
	}
}

// CancelAndSkipStep cancels a step that has started or is waiting for its delay, and finishes it as
// SKIPPED.
func CancelAndSkipStep(t *txn.Tx, j *job.Job, i uint32) {
	s, ref := &j.Steps[i], j.Ref(i)
	t.Spend(txn.StepCost)
	DropDelay(t, j, i)
	if j.Plan.Steps[i].Plain() {
		lease.CancelTask(t, j, ref, &s.Task, job.CauseNotNeeded)
	} else {
		if g := t.Group(j, i); g != nil {
			lease.CancelGroup(t, j, i, g, job.CauseNotNeeded)
		}
		s.SetState(ref, record.TaskCanceled)
		s.Due = 0
	}
	FinishStep(t, j, i, record.TaskSkipped)
}

// notifyRaceWaits is called when a race is decided. For each successful signal wait in the race's
// branches, it tells the features whether the decision interrupts the work that the signal started.
func notifyRaceWaits(t *txn.Tx, j *job.Job, race uint32) {
	g := j.Plan.Graph
	step := g.Step(dag.StepID(race))
	if !g.Listens() || step.Options.LetRun {
		return
	}
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	seen := map[dag.StepID]bool{}
	var visit func(d dag.StepID, interrupted bool)
	visit = func(d dag.StepID, interrupted bool) {
		if seen[d] || !g.InRace(d, dag.StepID(race)) {
			return
		}
		seen[d] = true
		t.Spend(1)
		if g.Step(d).Kind == dag.StepSignal && j.Steps[d].State == record.TaskSuccess {
			t.Env.Hooks.WaitJudged(t, j, uint32(d), race, interrupted)
		}
		for _, dep := range g.Dependencies(d) {
			visit(dep, interrupted)
		}
	}
	values := step.Input.Any
	arrived, _ := j.RaceValues(race)
	for _, n := range arrived[:step.Enough()] {
		values[n].EachStep(func(d dag.StepID) { visit(d, false) })
	}
	for n := range values {
		if !values[n].Lacks(skipped) {
			values[n].EachStep(func(d dag.StepID) { visit(d, true) })
		}
	}
	// The remaining branches have failed, so their signals stay consumed.
	for _, d := range g.Dependencies(dag.StepID(race)) {
		visit(d, false)
	}
}
