package manage

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// ofResumed lists the effects of a task, map or fold that continues. The items that have succeeded stay, so
// it lists each of the others that has run.
func (r *effectsReader) ofResumed(j *job.Job, i uint32, h dag.StepHistory, in scope) (all []Effect) {
	step := j.Plan.Steps[i].Step
	if step.Single() {
		return r.ofStep(j, i, h, in)
	}
	for _, item := range r.triedItems(j, i) {
		if j.ResultOf(r.a, item) != nil {
			continue
		}
		e := r.newEffect(j, i, in)
		e.list = e.Label
		e.Label = itemLabel(e.list, item.Shard+1)
		e.Key = job.IdempotencyKey(item, step.Name, j.TimesUndone(r.a, i, step))
		e.Why = "it has started, so a response may have been lost"
		all = append(all, e)
	}
	return all
}

// triedItems returns the items of step i that have had a lease, except most of those that have succeeded.
func (r *effectsReader) triedItems(j *job.Job, i uint32) (items []record.TaskRef) {
	seen := map[record.TaskRef]bool{}
	for _, part := range []byte{record.PartTask, record.PartAttempt} {
		prefix := record.BigEndian.AppendUint32(record.KeyData(j.ID, part), i)
		r.a.Ascend(prefix, record.PrefixEnd(prefix), max(r.left, 0)+1, func(key, value []byte) {
			r.left--
			item := record.ParseTaskPart(key)
			hasRun := part == record.PartTask && job.DecodeTask(value).Fence != record.Fence{}
			isAttempt := part == record.PartAttempt &&
				bytes.Compare(key, record.KeyAttempt(item, job.StepErrorNumber)) < 0
			if (hasRun || isAttempt) && !seen[item] {
				seen[item] = true
				items = append(items, item)
			}
		})
	}
	return items
}
