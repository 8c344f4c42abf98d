package view

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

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
		past := w.family.History(j)[i]
		mayHaveActed = mayHaveActed || past.Succeeded || past.Compensated
	}
	if !s.Single() { // no mark says how its items have ended
		mayHaveActed = w.v.Disk.Get(record.KeyGroup(j.ID, i)) != nil
	}
	if mayHaveActed && !w.isRuledOut(j, s.Name) {
		w.atMostOnce.add(maxEffectsNamed, "step "+s.Name+w.of(j))
	}
}

// isRuledOut reports whether a repair names the step as having had no effect. Such a label is "ship"
// or "ship@1", and "deliver/ship" in a child job.
func (w *effectsWalk) isRuledOut(j *job.Job, step string) bool {
	return slices.ContainsFunc(w.ruledOut, func(label string) bool {
		path, _, _ := strings.Cut(label, "@")
		if j.ID == w.asked {
			return path == step
		}
		return strings.HasSuffix(path, "/"+step)
	})
}

func hasAtMostOnce(j *job.Job) bool {
	return slices.ContainsFunc(j.Plan.Steps, func(sp job.StepPlan) bool { return sp.Opts.AtMostOnce })
}
