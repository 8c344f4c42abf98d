package view

import (
	"fmt"

	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// keptEffectWarnings says that a job was canceled without compensation, and names the steps of its
// family that were running then.
func (v View) keptEffectWarnings(id record.JobID) []string {
	if !job.KeepsEffects(v.Disk, id) {
		return nil
	}
	family := v.records()
	j := family.Job(id)
	var unknown namedList
	for i, h := range family.History(j) {
		if j.Steps[i].State != record.TaskCanceled {
			continue
		}
		effects, _ := manage.EffectsOfStep(family, j, uint32(i), h, 0)
		for _, e := range effects {
			if !e.Certain {
				unknown.add(maxStepsNamed, "step "+e.Label+" (key "+e.Key+")")
			}
		}
	}
	warnings := []string{"the job was canceled without compensation, so its effects stay"}
	if list := unknown.String(); list != "" {
		warnings = append(warnings, "the outcome of these steps is unknown: "+list)
	}
	return warnings
}

// maxRejectionsExamined limits the jobs and the items that are read for rejectionWarnings.
const maxRejectionsExamined = 100

// rejectionWarnings names the tasks that a failed job has not compensated, because it took their errors
// for rejections. Only the operator can tell whether that was right.
func (v View) rejectionWarnings(id record.JobID) (warnings []string) {
	family := v.records()
	pending := []record.JobID{id}
	for n := 0; n < len(pending) && len(warnings) < maxEffectsNamed; n++ {
		j := family.Job(pending[n])
		if j == nil || !j.State.Ended() || j.State == record.JobSuccess || job.KeepsEffects(v.Disk, j.ID) {
			continue
		}
		for i := range uint32(len(j.Steps)) {
			for _, ref := range v.rejectedTasks(j, i) {
				warnings = append(warnings, v.describeRejection(id, j, ref))
			}
		}
		if room := maxRejectionsExamined - len(pending); room > 0 {
			pending = append(pending, manage.FailedChildren(v.Disk, j.ID, room)...)
		}
	}
	return warnings[:min(len(warnings), maxEffectsNamed)]
}

// rejectedTasks returns the tasks of a step with a compensation whose only attempt was rejected.
func (v View) rejectedTasks(j *job.Job, i uint32) (refs []record.TaskRef) {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	switch {
	case step.Undo == nil:
		return nil
	case step.Single():
		if s.OnlyRejected() && !s.Compensated() {
			refs = append(refs, j.Ref(i))
		}
		return refs
	case s.Compensated(): // its notes are gone
		return nil
	}
	prefix := job.KeyStepPart(j.ID, record.PartTask, i)
	v.Disk.Ascend(prefix, record.PrefixEnd(prefix), maxRejectionsExamined, func(key, value []byte) {
		ref, tk := record.ParseTaskPart(key), job.DecodeTask(value)
		if tk.State == record.TaskDead && tk.Tries == 1 && !uncertaineffect.Noted(v.Disk, j, ref) {
			refs = append(refs, ref)
		}
	})
	return refs
}

func (v View) describeRejection(asked record.JobID, j *job.Job, ref record.TaskRef) string {
	step := j.Plan.Steps[ref.Step].Step
	name := "step " + step.Name
	if j.ID != asked {
		name += " of job " + j.ID.String()
	}
	key := job.IdempotencyKey(ref, step.Name, j.TimesUndone(v.Disk, ref.Step, step))
	message := refusal.Truncate(wording.Failure(v.lastError(ref)), errorPrefixBytes)
	return fmt.Sprintf("%s (key %s) was not compensated, because it was rejected without an effect: %q",
		name, key, message)
}
