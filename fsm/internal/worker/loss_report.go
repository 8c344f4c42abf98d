package worker

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// lossReport collects what the node's history keeps of a lost session. It is not replicated.
type lossReport struct{ nodestats.LostWorker }

// add counts a task of the session, after the loss has been applied to it.
func (r *lossReport) add(j *job.Job, ref record.TaskRef, tk *job.Task, task string) {
	switch tk.State {
	case record.TaskDead:
		r.Dead++
	case record.TaskPending, record.TaskRetry:
		r.Requeued++
	default: // it continues with its speculative attempt, or its job has ended
		return
	}
	if len(r.Tasks) < nodestats.MaxLostTasks {
		r.Tasks = append(r.Tasks, lostTask(j, ref, task, tk.State == record.TaskDead))
	}
}

// addInterrupted notes a task that shutdowns have cut off the given number of times.
func (r *lossReport) addInterrupted(j *job.Job, ref record.TaskRef, task string, times uint32) {
	if times > r.Interruptions {
		r.Interrupted, r.Interruptions = lostTask(j, ref, task, false), times
	}
}

func lostTask(j *job.Job, ref record.TaskRef, task string, dead bool) nodestats.LostTask {
	sp := &j.Plan.Steps[ref.Step]
	return nodestats.LostTask{Job: j.ID.String(), Step: sp.Step.Name, Task: task, Shard: ref.Shard, Item: !sp.Plain(), Dead: dead}
}

// file hands the report to the meters.
func (r *lossReport) file(t *txn.Tx, s *dispatch.Session) {
	if t.Env.Meters.Counts(t.Index) {
		r.Session, r.Namespace, r.Name, r.Version = s.ID, s.Namespace, s.Worker, s.Version
		r.WallMS, r.SilentMS, r.TTLMS = t.Wall, s.SilenceMS(t.Now), s.TtlMS
		if s.DrainedMS != 0 {
			r.GraceMS = max(t.Now-r.SilentMS-s.DrainedMS, 1)
		}
		t.Env.Meters.AddLost(r.LostWorker)
	}
}
