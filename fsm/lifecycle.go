package fsm

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertain"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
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

// features implements the kernel's hooks by calling the features: unique keys, batches, schedules,
// webhooks and so on. Features learn about a job's life cycle only here. The order of the calls is
// part of a log entry's effect, so it must not change. Commands are in commands.go, and timers in
// timers.go. The hooks that admit a retry are in retry.go.
type features struct{}

// Admit decides whether a well-formed submission creates a job, before anything is stored. If done
// is true, a is the final answer and no job is created.
func (features) Admit(t *kernel.Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) (a txn.Answer, done bool) {
	if r := submit.AdmitPartition(t.Core(), c, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if o.Unique != nil && t.Since(meta.VersionQueueRules) {
		from = unique.In(t).Origin(c, o.Unique, from)
	}
	r := checkQuotas(t, c, o, from)
	var useExemption func(record.JobID)
	if r != nil && r.Code == CodeOverBudget {
		if useExemption = journal.QuotaExemption(t, c.Namespace, o); useExemption != nil {
			r = checkQuotas(t, c, o, txn.FromFunction)
		}
	}
	if r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if r := submit.CheckTimes(t.Core(), c, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if r := journal.MayFork(t, c.Namespace, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if r := manage.MayReplace(t.Core(), c.Namespace, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if len(o.Batch) > 0 {
		if r := batches.In(t).MayJoin(c, o.Batch); r != nil {
			return txn.Answer{Refusal: r}, true
		}
	}
	if o.Unique != nil { // Last, because it may cancel the job that holds the key.
		if r := unique.In(t).Check(c, o); r != nil {
			return txn.Answer{Refusal: r}, true
		}
		batches.In(t).Joining(o.Batch)
		keys := unique.Tx{Tx: t, Superseding: batches.In(t).Supersede}
		if a, done := keys.Admit(id, c, o.Unique); done {
			batches.In(t).Joining(nil)
			return a, true
		}
	}
	if useExemption != nil {
		useExemption(id)
	}
	return txn.Answer{}, false
}

// checkQuotas applies the quotas of the cluster, the queue and the namespace to a submission.
func checkQuotas(t *kernel.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) *Refusal {
	if from != txn.FromCluster {
		if r := queues.In(t).OverBudget(c, from); r != nil {
			return r
		}
	}
	return namespaces.In(t).Admit(c, o, from)
}

// JobCreated is called when a job has its record and has not started yet.
func (features) JobCreated(t *kernel.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobCreated(j)
	}
	if len(j.Opts.Batch) > 0 {
		batches.In(t).JobCreated(j)
	}
	if j.Opts.Unique != nil {
		batches.In(t).Inherit(j)
	}
	if len(j.Opts.UndoOf) > 0 {
		unique.In(t).CompensationRuns(j)
	}
	if replaced := manage.RecordFork(t.Core(), j); replaced != nil {
		dead.In(t).EndUndone(replaced)
	}
	t.TallyIn(j)
	journal.JobCreated(t, j)
	stream.JobCreated(t.Core(), j)
	schedules.In(t).JobRuns(j)
	workflow.SetJobTimeouts(t.Core(), j)
}

// JobEnded is called when a job has reached a terminal state. Each call is guarded by Notifies, so
// that a quarantine can skip the one that panics.
func (features) JobEnded(t *kernel.Tx, j *job.Job) {
	if len(j.Plan.Graph.FunctionSteps()) > 0 && t.Notifies(j, "calls") {
		journal.JobEnded(t, j) // Other children have been canceled by now.
	}
	if j.State == record.JobSuccess {
		memberSettled(t, j) // First, because the top-level job may succeed below, and must free its key at once.
	}
	if t.Notifies(j, "idempotency key") {
		submit.FreeExpiredKey(t.Core(), j)
	}
	if j.Opts.Unique != nil && t.Notifies(j, "unique key") {
		unique.In(t).JobEnded(j)
	}
	if len(j.Opts.UndoOf) > 0 && t.Notifies(j, "unique key") {
		unique.In(t).CompensationEnded(j)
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
		workflow.ClearJobTimeouts(t.Core(), j)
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
		if len(j.Opts.UndoOf) > 0 {
			manage.IndexStuck(t.Core(), j)
		}
		undo.In(t).JobEnded(j)
	}
	if t.Notifies(j, "parent job") {
		manage.IndexFailedChild(t.Core(), j)
		children.In(t).JobEnded(j) // After the others, because it lets the parent job continue.
	}
	if t.Since(meta.VersionKeepUnsettled) && t.Notifies(j, "queue counters") {
		queues.In(t).ExemptIfKept(j) // Only now is it known who still needs the job.
	}
	t.MeterJobEnd(j)
}

// JobSettled is called when a job has ended and its compensation has finished or is stuck.
func (features) JobSettled(t *kernel.Tx, j *job.Job) {
	if !j.HasRetriedMembers(t) {
		familyIdle(t, j)
	}
	memberSettled(t, j)
	if t.Notifies(j, "parent job") {
		children.In(t).JobSettled(j)
		journal.JobSettled(t, j)
	}
}

// RaceDecided is called when a race of a running job is over, or when the job continues without
// tasks that have UndoUncertain.
func (features) RaceDecided(t *kernel.Tx, j *job.Job) { undo.In(t).RaceDecided(j) }

// LosersPending reports whether a job must wait for those losers or tasks to be compensated.
func (features) LosersPending(t *kernel.Tx, j *job.Job) bool { return undo.In(t).LosersPending(j) }

// StepCleared is called when a retry resets a step that waits for a signal or child jobs.
func (features) StepCleared(t *kernel.Tx, j *job.Job, i uint32) {
	signals.In(t).StepCleared(j, i)
	if j.Plan.Steps[i].Step.Child() {
		undo.In(t).StepCleared(j, i) // First, because it reads the links to the child jobs.
		children.In(t).StepCleared(j, i)
	}
}

// FunctionRerun is called when a retry is about to run a durable function again.
func (features) FunctionRerun(t *kernel.Tx, j *job.Job, i uint32, action dag.RerunAction) {
	journal.Rerun(t, j, i, action)
	journal.FinishRewind(t, j, i)
}

// StepWaits is called when a step begins to wait for something other than a worker.
func (features) StepWaits(t *kernel.Tx, j *job.Job, i uint32) {
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		undo.In(t).StepWaits(j, i)
		return
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		if j.Opts.Unique != nil && t.Since(meta.VersionQueueRules) {
			unique.In(t).JobStarted(j) // A job whose work is all in child jobs gets no lease of its own.
		}
		children.In(t).StepWaits(j, i)
		return
	}
	signals.In(t).StepWaits(j, i)
}

// WaitOver is called when such a wait is abandoned before its value has arrived, and when the step
// of a durable function finishes.
func (features) WaitOver(t *kernel.Tx, j *job.Job, i uint32) {
	if j.Plan.Steps[i].Step.Function() {
		journal.StepEnded(t, j, i)
		return
	}
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		return // The compensation of the child jobs continues by itself.
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		children.In(t).WaitOver(j, i)
		return
	}
	signals.In(t).WaitOver(j, i)
}

// WaitJudged is called for a signal wait in the branches of a race that is being decided.
func (features) WaitJudged(t *kernel.Tx, j *job.Job, i, race uint32, interrupted bool) {
	signals.In(t).WaitJudged(j, i, race, interrupted)
}

// Reply is called when a task has answered requests.
func (features) Reply(t *kernel.Tx, j *job.Job, replies []*fsmpb.Reply) {
	signals.In(t).Reply(j, replies)
}

// FieldMissing is called when a condition tests a field that the result of a step lacks.
func (features) FieldMissing(t *kernel.Tx, j *job.Job, i uint32, field string) {
	tasklog.In(t).FieldMissing(j, i, field)
}

// RunEnded is called before a job that continues as new drops the data of its run.
func (features) RunEnded(t *kernel.Tx, j *job.Job) (consumed bool) {
	if j.Plan.Graph.Parental() {
		children.In(t).JobPurged(j) // The links to the child jobs are part of the run's data.
	}
	tasklog.In(t).RunEnded(j)
	stream.RunEnded(t.Core(), j)
	consumed = journal.RunEnded(t, j)
	return signals.In(t).RunEnded(j) || consumed
}

// JobGranted is called when a task of a job is leased.
func (features) JobGranted(t *kernel.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobStarted(j)
	}
}

// PeekSignals returns the buffered signals that go with the grant of a function.
func (features) PeekSignals(t *kernel.Tx, j *job.Job, limit int) []job.BufferedSignal {
	return signals.In(t).Peek(j, limit)
}

// TaskDead is called when a task has failed permanently, or has used up its attempts or crashes.
func (features) TaskDead(t *kernel.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	webhooks.In(t).TaskDead(j, ref, tk, e)
}

// JobReopened is called when RetryJob makes an ended job run again, before it starts.
func (features) JobReopened(t *kernel.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.In(t).JobReopened(j)
	}
	if len(j.Opts.UndoOf) > 0 {
		unique.In(t).CompensationRuns(j)
	}
	if batches.Member(j) {
		batches.In(t).JobReopened(j)
	}
	t.TallyIn(j)
	stream.JobReopened(t.Core(), j)
	schedules.In(t).JobRuns(j)
	undo.In(t).JobReopened(j)
	workflow.SetJobTimeouts(t.Core(), j)
}

// EndUndone is called before a finished job is purged or retried, while it still has its end time.
func (features) EndUndone(t *kernel.Tx, j *job.Job) {
	submit.StoreOutcomeInKey(t.Core(), j)
	queues.In(t).EndUndone(j)
	dead.In(t).EndUndone(j)
	uncertain.Unindex(t.Core(), j)
}

// JobPurged is called before a finished job and all of its data are removed.
func (features) JobPurged(t *kernel.Tx, j *job.Job) {
	undo.In(t).JobPurged(j)
	if j.HasRetriedMembers(t) {
		familyIdle(t, j) // Nothing is left that could hold the key for them.
	}
	signals.In(t).JobPurged(j)
	schedules.In(t).JobPurged(j)
	if j.Plan.Graph.Parental() {
		children.In(t).JobPurged(j)
	}
}

// JobDue is called when a job's start time has come. It returns true if the job must still wait,
// for the holder of its unique key or for the job that it compensates.
func (features) JobDue(t *kernel.Tx, j *job.Job) (held bool) {
	return j.Opts.Unique != nil && unique.In(t).JobDue(j) || len(j.Opts.UndoOf) > 0 && undo.In(t).JobDue(j)
}

// JobHeld reports whether a job is waiting for one of the reasons of JobDue.
func (features) JobHeld(t *kernel.Tx, j *job.Job) bool {
	return j.Opts.Unique != nil && unique.In(t).JobHeld(j) || len(j.Opts.UndoOf) > 0 && undo.In(t).JobHeld(j)
}

// AtQuota reports whether the cluster or a namespace has reached its quota of unfinished jobs.
func (features) AtQuota(t *kernel.Tx, namespace string) bool {
	return queues.In(t).ClusterAtQuota() || namespaces.In(t).AtQuota(namespace)
}

// WallSetBack is called when an entry's wall time is earlier than that of the previous entry.
func (features) WallSetBack(t *kernel.Tx) { schedules.In(t).WallSetBack() }

// Load rebuilds the in-memory state of the features from the store.
func (features) Load(m *kernel.Machine) {
	webhooks.Load(m)
	schedules.Load(m)
	batches.Load(m)
	tokens.Load(m)
	audit.Load(m)
	namespaces.Load(m)
}

// Flush writes the changes to that in-memory state before a commit.
func (features) Flush(t *kernel.Tx) {
	schedules.In(t).Flush()
	webhooks.In(t).Flush()
	namespaces.In(t).Flush()
}

// CheckJob checks the features' invariants for one job, and reports whether one of them holds it
// back.
func (features) CheckJob(c *kernel.Checker, j *job.Job) (held bool) {
	dead.For(c).CheckJob(j)
	children.For(c).CheckJob(j)
	schedules.For(c).CheckJob(j)
	tasklog.For(c).CheckJob(j)
	stream.CheckJob(c.M.Stored(), j, c.Bad)
	signals.For(c).CheckJob(j)
	journal.CheckJob(c, j)
	return unique.For(c).CheckJob(j) || undo.For(c).CheckJob(j)
}

// Check verifies the features' invariants that span jobs, such as counters and indexes.
func (features) Check(c *kernel.Checker) {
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
	journal.CheckOffers(c)
	catalog.Check(c)
}

// TimerSubject describes the subject of a timer that belongs to no job, for an incident report.
func (features) TimerSubject(t *kernel.Tx, d record.Duty, ref record.TaskRef) string {
	switch d {
	case record.DutyTick, record.DutyRelease:
		return schedules.In(t).Describe(schedules.ScheduleID(ref.Job))
	case record.DutyNamespace:
		return namespaces.In(t).Describe(ref.Shard)
	case record.DutyBatch:
		return "batch " + ref.Job.String()
	case record.DutyRedrive:
		return "redrive " + ref.Job.String()
	case record.DutyRetain, record.DutyPurgeQueue:
		if queues := t.M.AllQueues(); ref.Step > 0 && int(ref.Step) < len(queues) {
			return queues[ref.Step].Describe()
		}
	}
	return fmt.Sprintf("timer of kind %d for %s", d, ref)
}

// Recount recomputes the job counters that features keep.
func (features) Recount(t *kernel.Tx) { schedules.In(t).Recount() }

// Upgraded repairs the state that bugs of earlier versions left behind. from is the previous
// cluster version.
func (features) Upgraded(t *kernel.Tx, from uint32) {
	catalog.Upgraded(t.Core(), from)
	if from < meta.VersionNamespaceIDs && t.Since(meta.VersionNamespaceIDs) {
		namespaces.In(t).ResumeDeletions()
	}
	if from < meta.VersionFamily && t.Since(meta.VersionFamily) {
		children.In(t).StartRecount()
	}
	if from < meta.VersionKeepUnsettled && t.Since(meta.VersionKeepUnsettled) {
		indexStuckAfter(t, record.TaskRef{})
	}
	if from < meta.VersionScopedDefaults && t.Since(meta.VersionScopedDefaults) {
		worker.RecordHomes(t.Core())
	}
	if from < meta.VersionEndOnce && t.Since(meta.VersionEndOnce) && (manage.CountersWrapped(t.Core()) || schedules.In(t).Miscounted()) {
		manage.Repair(t.Core())
	}
}
