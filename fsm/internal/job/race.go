package job

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A race (dag.StepSome) finishes as soon as enough of its values have arrived. Steps that nothing
// needs after that are either canceled or left running. Their failure does not fail the job, and
// they then end as SKIPPED.

// Progress returns the state of step i in the form that the race logic of package dag takes.
func (j *Job) Progress(i dag.StepID) dag.StepProgress {
	s := &j.Steps[i]
	succeeded := s.State == record.TaskSuccess
	return dag.StepProgress{
		Ended: s.State.Ended(), Done: IsDone(s.State), Succeeded: succeeded, Skipped: s.State == record.TaskSkipped,
		// A wait keeps its Seq on success only from VersionSignalBuffers on. A guard that succeeded
		// before that upgrade is therefore not Chosen, and closes no other guard.
		Chosen:      succeeded && s.Seq != 0,
		LeftRunning: s.Marked(MarkLeftRunning), Spared: j.FailureTolerated(uint32(i)),
	}
}

// RaceValues returns the positions of a race's values that have arrived, and how many others may
// still arrive.
func (j *Job) RaceValues(race uint32) (arrived []int, open int) {
	return j.Plan.Graph.RaceValues(dag.StepID(race), j.Progress)
}

// LostRace reports whether step i is not needed any more, because the races that it feeds are
// decided.
func (j *Job) LostRace(i uint32) bool { return j.Plan.Graph.Needless(dag.StepID(i), j.Progress) }

// ToleratesFailure reports whether a running job can continue if step i fails.
func (j *Job) ToleratesFailure(i uint32) bool {
	g := j.Plan.Graph
	return g.Races() && !j.State.Ended() && g.CanSpare(dag.StepID(i), j.Progress)
}

// FailureTolerated reports whether step i is SKIPPED because it failed and the job continued
// without it.
func (j *Job) FailureTolerated(i uint32) bool {
	s := &j.Steps[i]
	return s.State == record.TaskSkipped && (s.Attempts+s.Crashes > 0 || s.Marked(MarkPassedOver))
}

// A select (dag/race_select.go) commits to a case when the case's guard, the wait that begins it,
// succeeds. The other guards are then closed: they stay WAITING until the race ends, but receive no
// signal and do not time out. Skipping them instead would start any step of their cases that
// depends on them only through After.

// GuardClosed reports whether step i of the job's graph g is a signal wait whose select has chosen
// other cases.
func (j *Job) GuardClosed(g *dag.Graph, i uint32) bool {
	return g.GuardClosed(dag.StepID(i), j.Progress)
}
