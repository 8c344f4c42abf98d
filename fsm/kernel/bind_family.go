package kernel

import "github.com/fanfold/fanfold/fsm/record"

// bindFamily pins the compensation job and the children of j, from a place on, to j's version, and
// so on downward. Ended jobs are included because they may be retried or compensated later. What
// exceeds the entry's budget continues by a timer.
func (t *Tx) bindFamily(j *Job, from record.TaskRef) {
	version := j.Opts.GetVersion()
	follow := func(c *Job) {
		if c == nil || t.mayBind(c.Namespace, version) != nil {
			return
		}
		t.SpendJob(c)
		t.rebind(c, version)
		t.bindFamily(c, c.Ref(0))
	}
	if from == j.Ref(0) {
		follow(t.compensationOf(j))
	}
	if !j.Plan.Graph.Parental() {
		return
	}
	first := true // always handled, so that every timer makes progress
	t.EachChild(from, func(at record.TaskRef) bool {
		if !first && t.Spent() {
			if due := t.Now + 1; t.Get(record.KeyTimer(due, record.DutyBind, at)) == nil {
				t.SetTimer(due, record.DutyBind, at)
			}
			return false
		}
		first = false
		follow(t.Child(at))
		return true
	})
}

// FireBind continues to pin the children of a job.
func (t *Tx) FireBind(from record.TaskRef) {
	if j := t.Job(from.Job); j != nil {
		t.bindFamily(j, from)
	}
}

// MayRunAgain reports whether tasks of an ended job may still run: it can be retried, or its
// compensation is running or stuck.
func MayRunAgain(r reader, j *Job) bool {
	return j.State != record.JobSuccess || awaitsCompensation(r, j.ID)
}

// awaitsCompensation reports whether the compensation of a job is running or stuck.
func awaitsCompensation(r reader, id record.JobID) bool {
	u := UndoingOf(r, id)
	return u != nil && (u.State == UndoRuns || u.State == UndoStuck)
}
