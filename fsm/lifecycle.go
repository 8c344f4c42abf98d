package fsm

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/signals"
	"github.com/fanfold/fanfold/fsm/tasklog"
	"github.com/fanfold/fanfold/fsm/tokens"
	"github.com/fanfold/fanfold/fsm/undo"
	"github.com/fanfold/fanfold/fsm/unique"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// joined is the features that stand on the kernel, and this is where each of them joins it: the turns of a job's life, and who has a
// stake in each. Whatever hangs on jobs (unique keys, batches, schedules, webhooks, the dead set) is told here and nowhere else, in this
// order. The commands are in commands.go, and what is done by time in timers.go.
type joined struct{}

// Admit decides on a submission that is valid by itself, before anything of it is stored. done: the
// answer is final, and no job is made.
func (joined) Admit(t *kernel.Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from kernel.Origin) (a kernel.Answer, done bool) {
	if r := t.AdmitPartition(c, o); r != nil {
		return kernel.Answer{Refusal: r}, true
	}
	if o.Unique != nil && t.Since(kernel.VersionQueueRules) {
		from = unique.In(t).Origin(c, o.Unique, from)
	}
	if from != kernel.OfCluster {
		if r := queues.In(t).OverBudget(c, from); r != nil {
			return kernel.Answer{Refusal: r}, true
		}
	}
	if r := namespaces.In(t).Admit(c, o, from); r != nil {
		return kernel.Answer{Refusal: r}, true
	}
	if r := t.CheckTimes(c, o); r != nil {
		return kernel.Answer{Refusal: r}, true
	}
	if len(o.Batch) > 0 {
		if r := batches.In(t).MayJoin(c, o.Batch); r != nil {
			return kernel.Answer{Refusal: r}, true
		}
	}
	if o.Unique != nil { // the last of all: it may cancel the job that holds the key
		if r := unique.Check(o.Unique, c); r != nil {
			return kernel.Answer{Refusal: r}, true
		}
		batches.In(t).Joining(o.Batch)
		keys := unique.Tx{Tx: t, Superseding: batches.In(t).Supersede}
		if a, done := keys.Admit(id, c, o.Unique); done {
			batches.In(t).Joining(nil)
			return a, true
		}
	}
	return kernel.Answer{}, false
}

// JobCreated is called when a job has its record and has not started yet.
func (joined) JobCreated(t *kernel.Tx, j *kernel.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobCreated(j)
	}
	if len(j.Opts.Batch) > 0 {
		batches.In(t).JobCreated(j)
	}
	if j.Opts.Unique != nil {
		batches.In(t).Inherit(j)
	}
	t.TallyIn(j)
	schedules.In(t).JobRuns(j)
	t.WatchTime(j)
}

// JobEnded is called when a job has reached a terminal state. Each call stands behind Notifies, so
// that a quarantine can leave out the one that panics.
func (joined) JobEnded(t *kernel.Tx, j *kernel.Job) {
	if t.Notifies(j, "idempotency key") {
		t.UserKeyEnded(j)
	}
	if j.Opts.Unique != nil && t.Notifies(j, "unique key") {
		unique.In(t).JobEnded(j)
	}
	if batches.Member(j) && t.Notifies(j, "batch") {
		batches.In(t).JobEnded(j)
	}
	if t.Notifies(j, "queue counters") {
		queues.In(t).JobEnded(j)
	}
	if t.Notifies(j, "schedule") {
		schedules.In(t).JobEnded(j)
	}
	if t.Notifies(j, "timeouts") {
		t.UnwatchTime(j)
	}
	if t.Notifies(j, "dead-letter queue") {
		dead.In(t).JobEnded(j)
	}
	if t.Notifies(j, "webhooks") {
		webhooks.In(t).JobEnded(j)
	}
	if t.Notifies(j, "signals") {
		signals.In(t).JobEnded(j)
	}
	if t.Notifies(j, "compensation") {
		undo.In(t).JobEnded(j)
	}
	if t.Notifies(j, "parent job") {
		children.In(t).JobEnded(j) // the last: another job goes on by it
	}
}

// JobSettled is called when a job has ended and its compensation has finished or is stuck.
func (joined) JobSettled(t *kernel.Tx, j *kernel.Job) {
	if j.Opts.Unique != nil && t.Notifies(j, "unique key") {
		unique.In(t).JobSettled(j)
	}
	if t.Notifies(j, "schedule") {
		schedules.In(t).JobSettled(j)
	}
	if t.Notifies(j, "parent job") {
		children.In(t).JobSettled(j)
	}
}

// RaceDecided is called when a race of a running job is over.
func (joined) RaceDecided(t *kernel.Tx, j *kernel.Job) { undo.In(t).RaceDecided(j) }

// LosersPending reports whether a job must wait for the losers of its races to be compensated.
func (joined) LosersPending(t *kernel.Tx, j *kernel.Job) bool { return undo.In(t).LosersPending(j) }

// StepCleared is called when a retry makes a step that waits start clean.
func (joined) StepCleared(t *kernel.Tx, j *kernel.Job, i uint32) {
	signals.In(t).StepCleared(j, i)
	if j.Plan.Steps[i].Step.Child() {
		undo.In(t).StepCleared(j, i) // first: it reads the links to the child jobs
		children.In(t).StepCleared(j, i)
	}
}

// StepWaits is called when a step begins to wait for something other than a worker.
func (joined) StepWaits(t *kernel.Tx, j *kernel.Job, i uint32) {
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		undo.In(t).StepWaits(j, i)
		return
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		if j.Opts.Unique != nil && t.Since(kernel.VersionQueueRules) {
			unique.In(t).JobStarted(j) // a job whose work is in child jobs gets no lease of its own
		}
		children.In(t).StepWaits(j, i)
		return
	}
	signals.In(t).StepWaits(j, i)
}

// WaitOver is called when such a wait ends without it.
func (joined) WaitOver(t *kernel.Tx, j *kernel.Job, i uint32) {
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		return // the compensation of the child jobs continues by itself
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		children.In(t).WaitOver(j, i)
		return
	}
	signals.In(t).WaitOver(j, i)
}

// WaitJudged is called for a signal wait in the region of a race that is being decided.
func (joined) WaitJudged(t *kernel.Tx, j *kernel.Job, i, race uint32, interrupted bool) {
	signals.In(t).WaitJudged(j, i, race, interrupted)
}

// RunEnded is called before a job that continues as new drops the data of its run.
func (joined) RunEnded(t *kernel.Tx, j *kernel.Job) (consumed bool) {
	if j.Plan.Graph.Parental() {
		children.In(t).JobPurged(j) // the links to the children go with the run
	}
	tasklog.In(t).RunEnded(j)
	return signals.In(t).RunEnded(j)
}

// MayReopen decides whether RetryJob may make an ended job run again. It changes nothing.
func (joined) MayReopen(t *kernel.Tx, j *kernel.Job) *kernel.Refusal {
	if r := kernel.RefuseDamaged(j); r != nil {
		return r
	}
	if j.Opts.Unique != nil {
		if r := unique.MayReopen(t, j, j.Plan.Graph.Name); r != nil {
			return r
		}
	}
	if batches.Member(j) {
		if r := batches.MayReopen(t, j); r != nil {
			return r
		}
	}
	return undo.In(t).MayReopen(j)
}

// JobGranted is called when a task of a job is leased.
func (joined) JobGranted(t *kernel.Tx, j *kernel.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobStarted(j)
	}
}

// TaskDead is called when a task is dead: its attempts or crashes are used up, or its error is permanent.
func (joined) TaskDead(t *kernel.Tx, j *kernel.Job, ref record.TaskRef, tk *kernel.Task, e *fsmpb.Error) {
	webhooks.In(t).TaskDead(j, ref, tk, e)
}

// JobReopened is called when RetryJob makes an ended job run again, before it starts.
func (joined) JobReopened(t *kernel.Tx, j *kernel.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobReopened(j)
	}
	if batches.Member(j) {
		batches.In(t).JobReopened(j)
	}
	t.TallyIn(j)
	schedules.In(t).JobRuns(j)
	undo.In(t).JobReopened(j)
	t.WatchTime(j)
}

// EndUndone is called when an ended job is removed, or is about to run again; it still has the time of its end.
func (joined) EndUndone(t *kernel.Tx, j *kernel.Job) {
	t.KeepEndInKey(j)
	queues.In(t).EndUndone(j)
	dead.In(t).EndUndone(j)
}

// JobPurged is called when an ended job is about to be removed, with all that it has.
func (joined) JobPurged(t *kernel.Tx, j *kernel.Job) {
	undo.In(t).JobPurged(j)
	signals.In(t).JobPurged(j)
	if j.Plan.Graph.Parental() {
		children.In(t).JobPurged(j)
	}
}

// JobDue is asked when a job's start time has come. held: it has to wait for the holder of its key.
func (joined) JobDue(t *kernel.Tx, j *kernel.Job) (held bool) {
	return j.Opts.Unique != nil && unique.In(t).JobDue(j) || len(j.Opts.UndoOf) > 0 && undo.In(t).JobDue(j)
}

// JobHeld reports whether a job waits for the end of the one that has its key.
func (joined) JobHeld(t *kernel.Tx, j *kernel.Job) bool {
	return j.Opts.Unique != nil && unique.In(t).JobHeld(j) || len(j.Opts.UndoOf) > 0 && undo.In(t).JobHeld(j)
}

// AtQuota reports whether the cluster or a namespace has as many unfinished jobs as it may.
func (joined) AtQuota(t *kernel.Tx, namespace string) bool {
	return queues.In(t).ClusterAtQuota() || namespaces.In(t).AtQuota(namespace)
}

// redriveWaits returns what a redrive has to wait for before it retries a job, or "".
func redriveWaits(t *kernel.Tx, j *kernel.Job) string {
	switch {
	case t.AtQuota(j.Namespace) || queues.In(t).Closed(j):
		return "a quota is reached, or its queue is drained"
	case unique.In(t).HeldByOlder(j):
		return "an older job holds its keep-latest key"
	}
	return ""
}

// WallSetBack is called when the wall clock shows an earlier time than in the entry before.
func (joined) WallSetBack(t *kernel.Tx) { schedules.In(t).WallSetBack() }

// Load reads what features keep in memory.
func (joined) Load(m *kernel.Machine) {
	webhooks.Load(m)
	schedules.Load(m)
	batches.Load(m)
	tokens.Load(m)
	audit.Load(m)
	namespaces.Load(m)
}

// Flush writes what has changed there.
func (joined) Flush(t *kernel.Tx) {
	schedules.In(t).Flush()
	webhooks.In(t).Flush()
	namespaces.In(t).Flush()
}

// CheckJob notes what features imply about a job, and reports whether one of them keeps it waiting.
func (joined) CheckJob(c *kernel.Checker, j *kernel.Job) (held bool) {
	dead.For(c).CheckJob(j)
	children.For(c).CheckJob(j)
	schedules.For(c).CheckJob(j)
	tasklog.For(c).CheckJob(j)
	signals.For(c).CheckJob(j)
	return unique.For(c).CheckJob(j) || undo.For(c).CheckJob(j)
}

// Check compares what features say twice.
func (joined) Check(c *kernel.Checker) {
	schedules.For(c).Check()
	unique.For(c).Check()
	batches.For(c).Check()
	webhooks.For(c).Check()
	queues.For(c).Check()
	dead.For(c).Check()
	tokens.For(c).Check()
	audit.For(c).Check()
	namespaces.For(c).Check()
	signals.For(c).Check()
}
