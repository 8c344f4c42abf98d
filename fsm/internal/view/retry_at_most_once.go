package view

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

const atMostOnceHarm = "restarts at-most-once tasks that may already have had their effect: "

// restartsAtMostOnce notes an at-most-once step that runs again, if it has begun and its task was not
// rejected. Whether it keeps its idempotency key does not matter, because no key protects such a task.
func (w *effectsWalk) restartsAtMostOnce(j *job.Job, i uint32) {
	if !j.AtMostOnce(j.Ref(i)) {
		return
	}
	w.varies = true
	s := j.Plan.Steps[i].Step
	step := &j.Steps[i]
	mayHaveActed := step.Fence != (record.Fence{}) && !step.OnlyRejected()
	if s.Finally { // after a failure, the compensation job has run it
		past := w.historyAtRetry(j)[i]
		mayHaveActed = mayHaveActed || past.Succeeded || past.Compensated
	}
	if !s.Single() { // no mark says how its items have ended
		mayHaveActed = w.v.Disk.Get(record.KeyGroup(j.ID, i)) != nil
	}
	if !mayHaveActed || (w.repair != nil && w.repair.Addresses(j.ID, i)) {
		return
	}
	name := "step " + s.Name + w.of(j)
	if !s.Single() {
		name = "the items of " + name + " that have started and not succeeded"
	}
	w.atMostOnce.add(maxEffectsNamed, name)
}

// RepairCaution returns a sentence to add to the refusal of a repair, or "". A refusal covers the steps
// whose input changes, but the retry that it advises restarts the others too.
func (v View) RepairCaution(id record.JobID, repair job.Repair) (caution string, err error) {
	defer record.Catch(&err)
	w := v.newWalk(id)
	if w.repair = v.tryRepair(id, repair); w.repair == nil {
		return "", nil
	}
	list := w.start(nil).atMostOnce.String()
	if list == "" {
		return "", nil
	}
	return "Check first, because any retry " + atMostOnceHarm + list, nil
}

// tryRepair returns the plan of a repair, even if it is rejected, or nil if the job cannot be retried.
func (v View) tryRepair(id record.JobID, repair job.Repair) *manage.RepairPlan {
	family := v.records()
	j := family.Job(id)
	if j == nil || !family.Since(meta.VersionRepair) {
		return nil
	}
	if root, r := manage.RepairRoot(family, j, repair); r != nil || v.MayRetry(root.ID) != nil {
		return nil
	}
	plan, _ := manage.PlanRepair(family, j, repair)
	return plan
}

func hasAtMostOnce(j *job.Job) bool {
	return slices.ContainsFunc(j.Plan.Steps, func(sp job.StepPlan) bool { return sp.Opts.AtMostOnce })
}
