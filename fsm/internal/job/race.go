package job

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step of the kind some goes on as soon as enough of its values are there. What nobody needs any more then is canceled, or goes on, and may
// fail: its job does not. Such steps are SKIPPED in the end.

// Progress describes a step to the pure decisions of package dag.
func (j *Job) Progress(i dag.StepID) dag.StepProgress {
	s := &j.Steps[i]
	succeeded := s.State == record.TaskSuccess
	return dag.StepProgress{
		Ended: s.State.Ended(), Done: IsDone(s.State), Succeeded: succeeded, Skipped: s.State == record.TaskSkipped,
		// A wait keeps its Seq on success from VersionSignalBuffers on, so a guard that succeeded
		// before the upgrade closes nothing.
		Chosen:      succeeded && s.Seq != 0,
		LeftRunning: s.Marked(MarkLeftRunning), Spared: j.FailureTolerated(uint32(i)),
	}
}

func (j *Job) RaceValues(race uint32) (arrived []int, open int) {
	return j.Plan.Graph.RaceValues(dag.StepID(race), j.Progress)
}

func (j *Job) LostRace(i uint32) bool { return j.Plan.Graph.Needless(dag.StepID(i), j.Progress) }

// ToleratesFailure reports whether a running job can continue although a step has failed.
func (j *Job) ToleratesFailure(i uint32) bool {
	g := j.Plan.Graph
	return g.Races() && !j.State.Ended() && g.CanSpare(dag.StepID(i), j.Progress)
}

// FailureTolerated reports whether a step that was passed over had begun, and failed.
func (j *Job) FailureTolerated(i uint32) bool {
	s := &j.Steps[i]
	return s.State == record.TaskSkipped && (s.Attempts+s.Crashes > 0 || s.Marked(MarkPassedOver))
}

// A select (dag/select.go) commits to a case when the case's guard succeeds. The other guards are
// then closed: they stay WAITING until the race ends, but take no signal and do not time out.
// Skipping them instead would start the handlers that only come After them.

// GuardClosed reports whether step i of the job's graph g is a signal wait whose select has chosen
// other cases.
func (j *Job) GuardClosed(g *dag.Graph, i uint32) bool {
	return g.GuardClosed(dag.StepID(i), j.Progress)
}
