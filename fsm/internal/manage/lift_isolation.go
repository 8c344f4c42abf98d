package manage

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// liftIsolation lets the tasks of a job that wait for a trial run among others. It also opens the
// hosts of their queues, and of the tasks that are on trial, because those may be the only workers.
// It returns the number of PENDING tasks that it has changed.
func liftIsolation(t *txn.Tx, j *job.Job) (pending uint32) {
	if j.State.Ended() || !t.Since(meta.VersionGroupTrials) {
		return 0
	}
	opened := make(map[uint32]bool) // by queue; never iterated
	running := t.Since(meta.VersionWorkerLoss)
	lift := func(ref record.TaskRef, tk *job.Task) {
		t.Spend(txn.StepCost)
		if tk.AwaitsTrial() {
			t.Spend(2 * txn.KeyCost)
			lease.SkipTrial(t, j, ref, tk)
			if tk.State == record.TaskPending {
				pending++
			}
		} else if !running || tk.State != record.TaskStarted || !t.Env.Session(tk.Session).OnTrial(tk.Fence) {
			return
		}
		if queue := j.Plan.Steps[ref.Step].Queue; !opened[queue] {
			opened[queue] = true
			t.Env.OpenHosts(queue)
		}
	}
	for i := range uint32(len(j.Steps)) {
		if j.Plan.Steps[i].Plain() {
			lift(j.Ref(i), &j.Steps[i].Task)
		} else if g := t.Group(j, i); mayHaveSuspects(g, running) {
			t.Spend(int(g.Dead+g.Left) / lease.DeadTasksPerCost)
			t.EachLive(j.ID, i, lift)
		}
	}
	return pending
}

// mayHaveSuspects reports whether a group, which may be nil, has had a crash and has items that wait.
// If running is set, its running items count too.
func mayHaveSuspects(g *job.Group, running bool) bool {
	if g == nil || g.Crash == 0 {
		return false
	}
	return g.Live > g.Held || (running && g.Live > 0)
}
