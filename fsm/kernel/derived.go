package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// followInput updates what tasks have derived from an input that has just changed: checkpoints and
// fairness keys. step names the task whose own input changed; "" stands for the job's input.
func (t *Tx) followInput(j *Job, step string) {
	if !t.Since(VersionQueueRules) || j.State.Ended() {
		return
	}
	deadlines := t.queueDeadlines(j)
	for n := range j.Steps {
		i, tk, sp := uint32(n), &j.Steps[n].Task, &j.Plan.Steps[n]
		changed := sp.Step.Name == step || step == "" && t.readsInput(j, i) && t.Get(keyOther(j.ID, i)) == nil
		if !changed || sp.Step.Kind != dag.StepTask || tk.State.Ended() {
			continue
		}
		ref := j.Ref(i)
		t.dropSaved(ref, tk)
		t.mark(j, ref, tk)
		if tk.State == record.TaskPending && sp.Opts.PartitionBy != "" {
			t.unqueue(j, ref, tk)
			tk.Part = 0
			t.line(j, ref, tk)
		}
	}
	t.restoreQueueDeadlines(j, deadlines)
}

// DropTaskInputs removes the inputs that were set for single tasks in place of the job's input.
func (t *Tx) DropTaskInputs(j *Job) {
	for i := uint32(0); j.alters && int(i) < len(j.Steps); i++ {
		if key := keyOther(j.ID, i); t.readsInput(j, i) && t.Get(key) != nil {
			t.Del(key)
		}
	}
}
