package manage

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A repair is a retry that corrects an input, or that has an operator's word on a step's effect. It
// reaches the job's descendants too, but a child runs again only when its parent has come back to it.
// So PlanRepair checks the whole family at once, and each job then leaves a pending repair in the
// children that it will resume. A child plans its own part again when it is resumed.

// pendingRepair is a repair for a job that is about to be resumed.
type pendingRepair struct {
	job *job.Job
	job.Repair
}

// repairJob is RetryJob for a repair. The answer names the job that runs first.
func repairJob(t *txn.Tx, j *job.Job, asked job.Repair) txn.Answer {
	root, r := RepairRoot(t, j, asked)
	if r == nil {
		r = MayRetry(t, root)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	plan, r := PlanRepair(t, j, asked)
	t.Spend(plan.examined * txn.KeyCost)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	last := len(plan.pending) - 1
	repeats, r := AdmitRepeats(t, root, nil, plan, asked.AllAnswers())
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	change, r := prepareRepair(t, root, plan.pending[last].Repair)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	for _, effect := range plan.confirmed {
		confirmNoEffect(t, j, effect)
	}
	storePending(t, plan.pending[:last])
	claimForRetry(t, root)
	reopen(t, root, change, repeats)
	return txn.Answer{Job: root.ID, State: root.State}
}

// confirmNoEffect records an operator's word, so that the step is neither listed nor asked about again.
func confirmNoEffect(t *txn.Tx, asked *job.Job, effect Effect) {
	t.Env.Hooks.NoEffectConfirmed(t, asked, effect.Label, effect.Key)
	if effect.isCheck {
		return
	}
	j := effect.job
	if sp := &j.Plan.Steps[effect.step]; sp.Plain() && !sp.Step.Function() {
		j.Steps[effect.step].Marks &^= job.MarkMayHaveActed
		t.MarkStep(j, effect.step, job.MarkRejected)
	}
	if j.Plan.Graph.Compensable() {
		uncertaineffect.Unindex(t, j)
		uncertaineffect.Forget(t, j, effect.step, effect.entry)
		uncertaineffect.JobSettled(t, j, workflow.AttachedAncestors(t, j), false)
	}
}

// prepareRepair plans the part of a repair that concerns j itself. It returns nil for a plain retry.
func prepareRepair(t *txn.Tx, j *job.Job, repair job.Repair) (*InputChange, *refusal.Refusal) {
	c, r := planResumption(t, j, repair)
	if c != nil && c.diff != nil {
		r = c.storeInput(t, j, repair.Input)
	}
	return c, r
}

// errChangedSince is stored as the error of a parent, so it must not change. The reasons for which a
// repair is rejected may.
const errChangedSince = "job %s has changed since its repair was accepted: repeat the repair"

// reopenRepaired reopens a child job for its parent.
func reopenRepaired(t *txn.Tx, j *job.Job, repair job.Repair) *refusal.Refusal {
	if t.Since(meta.VersionAnswers) {
		repair.Answers = inheritedAnswers(t, j)
	}
	change, r := prepareRepair(t, j, repair)
	if r != nil {
		forgetPendingRepair(t, j)
		return refusal.New(refusal.CodeConflict, errChangedSince, j.ID)
	}
	repeats, r := admitChild(t, j, change, repair.NoEffect)
	if r != nil {
		return r
	}
	reopen(t, j, change, repeats)
	return nil
}

// NeedsResuming reports whether a child has ended without a result that its parent can use.
func NeedsResuming(r job.Reader, child *job.Job) bool {
	return child.State.Ended() && (child.State != record.JobSuccess || wasCompensated(r, child))
}

// wasCompensated is workflow.Compensated for any reader.
func wasCompensated(r job.Reader, j *job.Job) bool {
	u := job.ReadCompensation(r, j.ID)
	return u != nil && u.State == job.CompensationDone && (u.Reverted || !u.Marked)
}

// MayResumeWith rejects the input that a repaired function passes to the child of a failed call, if
// the child would then repeat work. It changes nothing.
func MayResumeWith(t *txn.Tx, child *job.Job, input []byte) *refusal.Refusal {
	if !NeedsResuming(t, child) {
		return nil
	}
	_, r := planResumption(t, child, withCallerInput(t, child, input))
	return r
}

// ResumeWith is Reopen for such a child.
func ResumeWith(t *txn.Tx, child *job.Job, input []byte) *refusal.Refusal {
	if r := mayReopen(t, child); r != nil {
		return r
	}
	return reopenRepaired(t, child, withCallerInput(t, child, input))
}

// withCallerInput returns the child's pending repair with its caller's input, unless the operator has
// corrected one of the child's steps instead.
func withCallerInput(t *txn.Tx, child *job.Job, input []byte) job.Repair {
	repair := child.PendingRepair(t)
	if repair.Step == "" {
		repair.Input = input
	}
	return repair
}

func storePending(t *txn.Tx, all []pendingRepair) {
	for _, p := range all {
		t.Spend(txn.KeyCost)
		t.Set(job.KeyPendingRepair(p.job.ID), p.Encode())
		p.job.InputChanged = true // so that a purge looks for the key
		p.job.Dirty = true
	}
}

// forgetPendingRepair is called whenever a job runs again: an operator's word holds for one run.
func forgetPendingRepair(t *txn.Tx, j *job.Job) {
	if j.InputChanged && t.Since(meta.VersionRepair) {
		t.Del(job.KeyPendingRepair(j.ID))
	}
}

// forgetCorrection deletes the input that a repair has given a step which starts clean. That input was
// a corrected copy of results that no longer hold.
func forgetCorrection(t *txn.Tx, j *job.Job, i uint32) {
	if key := job.KeyCorrected(j.ID, i); j.InputChanged && t.Since(meta.VersionRepair) && t.Get(key) != nil {
		t.Del(key)
		t.Del(job.KeyInputOverride(j.ID, i))
	}
}

// repairJournal follows rerunStep. c may be nil.
func (c *InputChange) repairJournal(t *txn.Tx, j *job.Job, i uint32) {
	if c == nil || c.journals == nil || c.journals[i] == nil {
		return
	}
	t.Env.Hooks.FunctionRepaired(t, j, i, c.journals[i])
	if s := &j.Steps[i]; c.journals[i].NewKeys && c.Actions[i] == dag.RerunResume { // any other has them already
		s.Epoch = min(s.Epoch+1, job.MaxEpoch)
		payload.DropCheckpoints(t, j.Ref(i), &s.Task)
	}
}
