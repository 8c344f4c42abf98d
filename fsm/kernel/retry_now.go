package kernel

import (
	"github.com/fanfold/fanfold/fsm/record"
)

// retryNow ends the backoff of a job's tasks in RETRY, as their timers would. Attempts are counted
// as usual, and limits still apply. It is StartJob with the flag retries.
//
// Again: tasks that have failed once more in between are retried once more.
func (t *Tx) retryNow(j *Job) Answer {
	a := Answer{Job: j.ID, State: j.State}
	if j.State.Ended() {
		return a
	}
	wake := func(ref record.TaskRef) {
		if tk := t.Task(j, ref); tk != nil && tk.State == record.TaskRetry {
			t.Spend(2 * KeyCost)
			t.ClearTimer(tk.Due, record.DutyTask, ref)
			t.FireTask(ref)
			a.Count++
		}
	}
	t.SpendJob(j)
	for i := range uint32(len(j.Steps)) {
		if j.Plan.Steps[i].Plain() {
			wake(j.Ref(i))
		} else if g := t.Group(j, i); g != nil && g.Retry > 0 {
			t.loosenStep(j.ID, i)
			for _, ref := range t.taskRefs(record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartTask), i)) {
				wake(ref)
			}
		}
	}
	return a
}
