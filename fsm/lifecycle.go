package fsm

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/namespaces"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/tokens"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/unique"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// features implements the kernel's hooks by calling the features: unique keys, batches, schedules,
// webhooks and so on. Features learn about a job's life cycle only here. The order of the calls is
// part of a log entry's effect, so it must not change. Commands are in commands.go, and timers in
// timers.go. The hooks that admit a retry are in retry.go.
type features struct{}

// Admit decides whether a well-formed submission creates a job, before anything is stored. If done
// is true, a is the final answer and no job is created.
func (features) Admit(
	t *txn.Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin,
) (a txn.Answer, done bool) {
	if r := submit.AdmitPartition(t, c, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if o.Unique != nil && t.Since(meta.VersionQueueRules) {
		from = unique.Origin(t, c, o.Unique, from)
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
	if r := submit.CheckTimes(t, c, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if r := journal.MayFork(t, c.Namespace, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if r := manage.MayReplace(t, c.Namespace, o); r != nil {
		return txn.Answer{Refusal: r}, true
	}
	if len(o.Batch) > 0 {
		if r := batches.MayJoin(t, c, o.Batch); r != nil {
			return txn.Answer{Refusal: r}, true
		}
	}
	if o.Unique != nil { // Last, because it may cancel the job that holds the key.
		if r := unique.CheckOptions(t, c, o); r != nil {
			return txn.Answer{Refusal: r}, true
		}
		batches.Joining(t, o.Batch)
		if a, done := unique.Admit(t, id, c, o.Unique, batches.Supersede); done {
			batches.Joining(t, nil)
			return a, true
		}
	}
	if useExemption != nil {
		useExemption(id)
	}
	return txn.Answer{}, false
}

// checkQuotas applies the quotas of the cluster, the queue and the namespace to a submission.
func checkQuotas(t *txn.Tx, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) *Refusal {
	if from != txn.FromCluster {
		if r := queues.OverBudget(t, c, from); r != nil {
			return r
		}
	}
	return namespaces.Admit(t, c, o, from)
}

// JobCreated is called when a job has its record and has not started yet.
func (features) JobCreated(t *txn.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.JobCreated(t, j)
	}
	if len(j.Opts.Batch) > 0 {
		batches.JobCreated(t, j)
	}
	if j.Opts.Unique != nil {
		batches.Inherit(t, j)
	}
	if len(j.Opts.UndoOf) > 0 {
		unique.CompensationRuns(t, j)
	}
	if replaced := manage.RecordFork(t, j); replaced != nil {
		deadletter.EndUndone(t, replaced)
	}
	t.AddUsage(j)
	journal.JobCreated(t, j)
	stream.JobCreated(t, j)
	schedules.JobRuns(t, j)
	workflow.SetJobTimeouts(t, j)
}

// JobEnded is called when a job has reached a terminal state. Each call is guarded by Notifies, so
// that a quarantine can skip the one that panics.
func (features) JobEnded(t *txn.Tx, j *job.Job) {
	if len(j.Plan.Graph.FunctionSteps()) > 0 && t.Notifies(j, "calls") {
		journal.JobEnded(t, j) // Other children have been canceled by now.
	}
	if j.State == record.JobSuccess {
		memberSettled(t, j) // First, because the top-level job may succeed below, and must free its key at once.
	}
	if t.Notifies(j, "idempotency key") {
		submit.FreeExpiredKey(t, j)
	}
	if j.Opts.Unique != nil && t.Notifies(j, "unique key") {
		unique.JobEnded(t, j)
	}
	if len(j.Opts.UndoOf) > 0 && t.Notifies(j, "unique key") {
		unique.CompensationEnded(t, j)
	}
	if batches.Member(j) && t.Notifies(j, "batch") {
		batches.JobEnded(t, j)
	}
	if t.Notifies(j, "queue counters") {
		queues.JobEnded(t, j)
	}
	if t.Notifies(j, "schedule") {
		schedules.JobEnded(t, j)
	}
	if t.Notifies(j, "timeouts") {
		workflow.ClearJobTimeouts(t, j)
	}
	if t.Notifies(j, "dead-letter queue") {
		deadletter.JobEnded(t, j)
	}
	if t.Notifies(j, "webhooks") {
		webhooks.JobEnded(t, j)
	}
	if t.Notifies(j, "signals") {
		signals.JobEnded(t, j)
	}
	if t.Notifies(j, "compensation") {
		if len(j.Opts.UndoOf) > 0 {
			manage.IndexStuck(t, j)
		}
		compensation.JobEnded(t, j)
		journal.CompensationEnded(t, j)
	}
	if t.Notifies(j, "parent job") {
		manage.IndexFailedChild(t, j)
		children.JobEnded(t, j) // After the others, because it lets the parent job continue.
	}
	if t.Since(meta.VersionKeepUnsettled) && t.Notifies(j, "queue counters") {
		queues.ExemptIfKept(t, j) // Only now is it known who still needs the job.
	}
	t.MeterJobEnd(j)
}

// JobSettled is called when a job has ended and its compensation has finished or is stuck.
func (features) JobSettled(t *txn.Tx, j *job.Job) {
	if !j.HasRetriedMembers(t) {
		familyIdle(t, j)
	}
	memberSettled(t, j)
	if t.Notifies(j, "parent job") {
		children.JobSettled(t, j)
		journal.JobSettled(t, j)
	}
}

// RaceDecided is called when a race of a running job is over, or when the job continues without
// tasks that have UndoUncertain.
func (features) RaceDecided(t *txn.Tx, j *job.Job) { compensation.RaceDecided(t, j) }

// LosersPending reports whether a job must wait for those losers or tasks to be compensated.
func (features) LosersPending(t *txn.Tx, j *job.Job) bool { return compensation.LosersPending(t, j) }

// StepCleared is called when a retry resets a step that waits for a signal or child jobs.
func (features) StepCleared(t *txn.Tx, j *job.Job, i uint32) {
	signals.StepCleared(t, j, i)
	if j.Plan.Steps[i].Step.Child() {
		compensation.StepCleared(t, j, i) // First, because it reads the links to the child jobs.
		children.StepCleared(t, j, i)
	}
}

// FunctionRerun is called when a retry is about to run a durable function again.
func (features) FunctionRerun(t *txn.Tx, j *job.Job, i uint32, action dag.RerunAction) {
	journal.Rerun(t, j, i, action)
	journal.FinishRewind(t, j, i)
}

// FunctionRepaired follows FunctionRerun if the retry repairs the function.
func (features) FunctionRepaired(t *txn.Tx, j *job.Job, i uint32, r *job.JournalRepair) {
	journal.Repair(t, j, i, r)
}

// NoEffectConfirmed is called when an operator says that a step has had no effect.
func (features) NoEffectConfirmed(t *txn.Tx, j *job.Job, label, key string) {
	tasklog.NoEffectConfirmed(t, j, label, key)
}

// StepWaits is called when a step begins to wait for something other than a worker.
func (features) StepWaits(t *txn.Tx, j *job.Job, i uint32) {
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		compensation.StepWaits(t, j, i)
		return
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		if j.Opts.Unique != nil && t.Since(meta.VersionQueueRules) {
			unique.JobStarted(t, j) // A job whose work is all in child jobs gets no lease of its own.
		}
		children.StepWaits(t, j, i)
		return
	}
	signals.StepWaits(t, j, i)
}

// WaitOver is called when such a wait is abandoned before its value has arrived, and when the step
// of a durable function finishes.
func (features) WaitOver(t *txn.Tx, j *job.Job, i uint32) {
	if j.Plan.Steps[i].Step.Function() {
		journal.StepEnded(t, j, i)
		return
	}
	if j.Plan.Steps[i].Step.Kind == dag.StepCompensate {
		return // The compensation of the child jobs continues by itself.
	}
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal {
		children.WaitOver(t, j, i)
		return
	}
	signals.WaitOver(t, j, i)
}

// WaitJudged is called for a signal wait in the branches of a race that is being decided.
func (features) WaitJudged(t *txn.Tx, j *job.Job, i, race uint32, interrupted bool) {
	signals.WaitJudged(t, j, i, race, interrupted)
}

// Reply is called when a task has answered requests.
func (features) Reply(t *txn.Tx, j *job.Job, replies []*fsmpb.Reply) {
	signals.Reply(t, j, replies)
}

// FieldMissing is called when a condition tests a field that the result of a step lacks.
func (features) FieldMissing(t *txn.Tx, j *job.Job, i uint32, field string) {
	tasklog.FieldMissing(t, j, i, field)
}

// RunEnded is called before a job that continues as new drops the data of its run.
func (features) RunEnded(t *txn.Tx, j *job.Job) (consumed bool) {
	if j.Plan.Graph.Parental() {
		children.JobPurged(t, j) // The links to the child jobs are part of the run's data.
	}
	tasklog.RunEnded(t, j)
	stream.RunEnded(t, j)
	consumed = journal.RunEnded(t, j)
	return signals.RunEnded(t, j) || consumed
}

// JobGranted is called when a task of a job is leased.
func (features) JobGranted(t *txn.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.JobStarted(t, j)
	}
}

// PeekSignals returns the buffered signals that go with the grant of a function.
func (features) PeekSignals(t *txn.Tx, j *job.Job, limit int) []job.BufferedSignal {
	return signals.Peek(t, j, limit)
}

// TaskDead is called when a task has failed permanently, or has used up its attempts or crashes.
func (features) TaskDead(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	webhooks.TaskDead(t, j, ref, tk, e)
	stream.Failed(t, j, ref)
}

// JobReopened is called when RetryJob makes an ended job run again, before it starts.
func (features) JobReopened(t *txn.Tx, j *job.Job) {
	if j.Opts.Unique != nil {
		unique.JobReopened(t, j)
	}
	if len(j.Opts.UndoOf) > 0 {
		unique.CompensationRuns(t, j)
	}
	if batches.Member(j) {
		batches.JobReopened(t, j)
	}
	t.AddUsage(j)
	stream.JobReopened(t, j)
	signals.OfferAgain(t, j)
	schedules.JobRuns(t, j)
	compensation.JobReopened(t, j)
	workflow.SetJobTimeouts(t, j)
}

// EndUndone is called before a finished job is purged or retried, while it still has its end time.
func (features) EndUndone(t *txn.Tx, j *job.Job) {
	submit.StoreOutcomeInKey(t, j)
	queues.EndUndone(t, j)
	deadletter.EndUndone(t, j)
	uncertaineffect.Unindex(t, j)
}

// JobPurged is called before a finished job and all of its data are removed.
func (features) JobPurged(t *txn.Tx, j *job.Job) {
	compensation.JobPurged(t, j)
	journal.JobPurged(t, j)
	if j.HasRetriedMembers(t) {
		familyIdle(t, j) // Nothing is left that could hold the key for them.
	}
	signals.JobPurged(t, j)
	schedules.JobPurged(t, j)
	if j.Plan.Graph.Parental() {
		children.JobPurged(t, j)
	}
}

// JobDue is called when a job's start time has come. It returns true if the job must still wait,
// for the holder of its unique key or for the job that it compensates.
func (features) JobDue(t *txn.Tx, j *job.Job) (held bool) {
	return (j.Opts.Unique != nil && unique.JobDue(t, j)) || (len(j.Opts.UndoOf) > 0 && compensation.JobDue(t, j))
}

// JobHeld reports whether a job is waiting for one of the reasons of JobDue.
func (features) JobHeld(t *txn.Tx, j *job.Job) bool {
	return (j.Opts.Unique != nil && unique.JobHeld(t, j)) || (len(j.Opts.UndoOf) > 0 && compensation.JobHeld(t, j))
}

// AtQuota reports whether the cluster or a namespace has reached its quota of unfinished jobs.
func (features) AtQuota(t *txn.Tx, namespace string) bool {
	return queues.ClusterAtQuota(t) || namespaces.AtQuota(t, namespace)
}

// WallSetBack is called when an entry's wall time is earlier than that of the previous entry.
func (features) WallSetBack(t *txn.Tx) { schedules.WallSetBack(t) }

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
func (features) Flush(t *txn.Tx) {
	schedules.Flush(t)
	webhooks.Flush(t)
	namespaces.Flush(t)
}

// CheckJob checks the features' invariants for one job, and reports whether one of them holds it
// back.
func (features) CheckJob(c *kernel.Checker, j *job.Job) (held bool) {
	deadletter.For(c).CheckJob(j)
	children.For(c).CheckJob(j)
	schedules.For(c).CheckJob(j)
	tasklog.For(c).CheckJob(j)
	stream.CheckJob(c.Machine.Stored(), j, c.Bad)
	signals.For(c).CheckJob(j)
	journal.CheckJob(c, j)
	return unique.For(c).CheckJob(j) || compensation.For(c).CheckJob(j)
}

// Check verifies the features' invariants that span jobs, such as counters and indexes.
func (features) Check(c *kernel.Checker) {
	schedules.For(c).Check()
	unique.For(c).Check()
	batches.For(c).Check()
	webhooks.For(c).Check()
	queues.For(c).Check()
	deadletter.For(c).Check()
	tokens.For(c).Check()
	audit.For(c).Check()
	namespaces.For(c).Check()
	signals.For(c).Check()
	journal.CheckOffers(c)
	catalog.Check(c)
}

// TimerSubject describes the subject of a timer that belongs to no job, for an incident report.
func (features) TimerSubject(t *txn.Tx, d record.TimerKind, ref record.TaskRef) string {
	switch d {
	case record.TimerScheduledRun, record.TimerWaitingRun:
		return schedules.Describe(t, schedules.ScheduleID(ref.Job))
	case record.TimerDeleteNamespace:
		return namespaces.Describe(t, ref.Shard)
	case record.TimerBatch:
		return "batch " + ref.Job.String()
	case record.TimerRedrive:
		return "redrive " + ref.Job.String()
	case record.TimerRetention, record.TimerPurgeQueue:
		if queues := t.Env.AllQueues(); ref.Step > 0 && int(ref.Step) < len(queues) {
			return queues[ref.Step].Describe()
		}
	}
	return fmt.Sprintf("timer of kind %d for %s", d, ref)
}

// Recount recomputes the job counters that features keep.
func (features) Recount(t *txn.Tx) { schedules.Recount(t) }

// Upgraded repairs the state that bugs of earlier versions left behind. from is the previous
// cluster version.
func (features) Upgraded(t *txn.Tx, from uint32) {
	catalog.Upgraded(t, from)
	if from < meta.VersionNamespaceIDs && t.Since(meta.VersionNamespaceIDs) {
		namespaces.ResumeDeletions(t)
	}
	if from < meta.VersionFamily && t.Since(meta.VersionFamily) {
		children.StartRecount(t)
	}
	if from < meta.VersionKeepUnsettled && t.Since(meta.VersionKeepUnsettled) {
		indexStuckAfter(t, record.TaskRef{})
	}
	if from < meta.VersionScopedDefaults && t.Since(meta.VersionScopedDefaults) {
		worker.RecordHomes(t)
	}
	if from < meta.VersionEndOnce && t.Since(meta.VersionEndOnce) && (manage.CountersWrapped(t) || schedules.Miscounted(t)) {
		manage.Repair(t)
	}
}
