package worker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// After a deploy has renamed a field, an older value decodes without an error, and the field is zero.
// Only the worker can see that a value has a member too many and one too few. But so have many payloads
// from other systems. So the cluster tells the worker when to look: when Go types have changed.

// noteTypes sets job.Step.OtherTypes for a task that session s is about to get.
func noteTypes(t *txn.Tx, j *job.Job, ref record.TaskRef, s *dispatch.Session) {
	sp := &j.Plan.Steps[ref.Step]
	if sp.Step.Types == "" || j.Steps[ref.Step].OtherTypes || !t.Since(meta.VersionRenamedFields) {
		return
	}
	kind := sp.KindOf(ref)
	want := sp.Step.Types
	if kind != sp.Kind {
		want = sp.Step.MergeTypes
	}
	got := s.TypesOf(kind)
	if (got != "" && got != want) || readsOtherTypes(j, &sp.Step.Input, true) {
		j.Steps[ref.Step].OtherTypes = true
		j.Touch(ref.Step)
	}
}

// readsOtherTypes looks through one race at most, so that its cost is that of reading the input.
func readsOtherTypes(j *job.Job, input *dag.Expr, throughRaces bool) (yes bool) {
	input.EachStep(func(d dag.StepID) {
		source := j.Plan.Graph.Step(d)
		isRace := throughRaces && source.Kind == dag.StepSome
		yes = yes || j.Steps[d].OtherTypes || (isRace && readsOtherTypes(j, &source.Input, false))
	})
	return yes
}

// The wait for a worker whose input type fits doubles with each offer, within these limits.
const (
	minRenameWaitMS = 1000
	maxRenameWaitMS = 5 * 60_000
)

// Postpone makes a task wait without using an attempt, after a worker has declined to call its handler.
func Postpone(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, waitMS int64) {
	if j.Plan.Steps[ref.Step].Plain() {
		t.MarkStep(j, ref.Step, job.MarkRejected)
	}
	tk.FirstLeaseMS = 0 // its retry deadline has not begun
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+waitMS)
	t.MarkChanged(j)
}

// awaitFittingWorker handles FailTask.renamed_field, for a lease that has been dropped.
func awaitFittingWorker(
	t *txn.Tx, j *job.Job, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, c *fsmpb.FailTask,
) {
	why := &fsmpb.Error{Type: job.RenamedField, Message: TruncateError(t, c.Error).Message}
	waitMS := min(int64(minRenameWaitMS)<<min(tk.Tries, 16), maxRenameWaitMS)
	lease.RecordAttempt(t, l.Ref, tk, s, f, l, job.EndError, why)
	if !lease.ContinueWithOtherAttempt(t, j, l.Ref, tk, f) {
		Postpone(t, j, l.Ref, tk, waitMS)
	}
}
