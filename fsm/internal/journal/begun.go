package journal

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// Suppose that a worker shuts down in the middle of the step "charge". The journal has no entry for
// the step, but the charge may have happened, so newer code must not run another step instead. A
// write before each step would record that, but would double the cost of steps. So the report that
// ends an attempt names the step that it leaves unrecorded, and the header keeps it as
// Journal.Begun. A worker that is killed or cut off sends no report, and its step stays unknown.

// ReleaseTask is worker.ReleaseTask, and also remembers the step that the release has interrupted.
func ReleaseTask(t *txn.Tx, c *fsmpb.ReleaseTask) txn.Answer {
	noteBegun(t, c)
	return worker.ReleaseTask(t, c)
}

// report is a command that ends an attempt without a result.
type report interface {
	GetSession() uint64
	GetFence() *fsmpb.Fence
	GetTask() *fsmpb.TaskRef
	GetBegun() *fsmpb.BegunStep
}

// noteBegun stores the step that a report names, and reports whether it did.
func noteBegun(t *txn.Tx, c report) bool {
	step := c.GetBegun()
	if step == nil || !t.Since(meta.VersionBegunSteps) || !refusal.ValidName(step.Name) {
		return false
	}
	ref, fence, _, l, _ := worker.FindReported(t, c.GetSession(), c.GetFence(), c.GetTask())
	if l == nil {
		return false
	}
	j := t.Job(ref.Job)
	if j == nil || int(ref.Step) >= len(j.Steps) || !j.Plan.Steps[ref.Step].Plain() {
		return false
	}
	f := function{t, j, ref}
	if l.Revoked && !f.awaitsRetry() {
		return false
	}
	h := f.header()
	// The step's entry may have overtaken the report, or the journal may have been cut since the grant.
	if step.Number != h.Visible()+1 || h.ID > fence.Index || (!l.Revoked && f.promote(h) != nil) {
		return false
	}
	h.ID = cmp.Or(h.ID, fence.Index)
	h.Begun = &job.StepID{Name: step.Name, Occurrence: step.Occurrence}
	f.save(h)
	return true
}

// awaitsRetry reports whether a function that was timed out or canceled has not run again.
func (f function) awaitsRetry() bool {
	return f.j.Plan.Steps[f.ref.Step].Step.Function() && (f.task().State == record.TaskRetry || f.j.State.Ended())
}

// begunAfterRetry returns the step with which a retry of the job continues, if that has begun before.
func (f function) begunAfterRetry(h *job.Journal) *job.StepID {
	if !f.t.Since(meta.VersionBegunSteps) {
		return nil
	}
	if h.Count == 0 {
		return h.BegunStep()
	}
	switch last := f.entry(h.Count); {
	case !last.RetriedIfLast():
		return h.BegunStep()
	case last.Kind == job.EntryStep:
		return &job.StepID{Name: last.Name, Occurrence: last.Occurrence}
	}
	return nil
}
