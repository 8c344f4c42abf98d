package fsm

import (
	"cmp"
	"math"

	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/namespaces"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/unique"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// timerKind is a row of timerKinds.
type timerKind struct {
	// name is stored in incidents, and owner decides which job is quarantined if the timer panics.
	// Changing either needs a new cluster version.
	name  string
	owner txn.TimerOwner
	fire  func(t *txn.Tx, ref record.TaskRef)
}

// timerKinds lists all kinds of timers. record.TimerKind says what ref means for each. A timer of a
// kind that has no row does nothing.
var timerKinds = [math.MaxUint8 + 1]timerKind{
	// Tasks and steps.
	record.TimerBackoff:        {"retry timer", txn.OwnerStep, lease.FireRetry},
	record.TimerAttemptTimeout: {"attempt timeout", txn.OwnerStep, worker.FireAttemptTimeout},
	record.TimerQueueTimeout:   {"queue wait timeout", txn.OwnerStep, worker.FireQueueWait},
	record.TimerSpeculation:    {"speculative execution timer", txn.OwnerStep, worker.FireSpeculation},
	record.TimerStepDelay:      {"delay timer", txn.OwnerStep, workflow.FireDelay},
	record.TimerSignalTimeout: {"signal timeout", txn.OwnerStep, func(t *txn.Tx, ref record.TaskRef) {
		if !journal.FireDue(t, ref) {
			signals.FireLate(t, ref)
		}
	}},

	// Jobs.
	record.TimerStartJob: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireStart(t, ref.Job)
	}},
	record.TimerDeferredSteps: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.ContinueDeferred(t, ref.Job)
	}},
	record.TimerCompensation: {"start timer", txn.OwnerJob, compensation.Fire},
	record.TimerStartDeadline: {"job timeout", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireStartBy(t, ref.Job)
	}},
	record.TimerJobTimeout: {"job timeout", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireJobTimeout(t, ref.Job)
	}},
	record.TimerChildJobs: {"child job timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		if !journal.Advance(t, ref) {
			children.FireMany(t, ref)
		}
	}},
	record.TimerPinChildren: {"child job timer", txn.OwnerJob, manage.FirePin},
	record.TimerJobSignals: {"signal delivery timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireSignals(t, ref.Job)
	}},
	record.TimerKeyTurn: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		unique.FireTurn(t, ref.Job)
	}},
	record.TimerPurgeJob: {"purge timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		manage.FirePurge(t, ref.Job)
	}},
	record.TimerRecount: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		children.FireRecount(t, ref.Job)
	}},
	record.TimerIndexStuck:     {"timer", txn.OwnerOther, indexStuckAfter},
	record.TimerOfferFunctions: {"timer", txn.OwnerOther, journal.FireOffers},

	// Keys and uploads.
	record.TimerIdempotencyKey: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		submit.FireKeyExpiry(t, record.KeyHash(ref.Job))
	}},
	record.TimerUniqueKey: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		unique.PeriodOver(t, record.KeyHash(ref.Job), canceling)
	}},
	record.TimerUnusedUpload: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		payload.DropBlob(t, record.BlobID(ref.Job))
	}},

	// Signals.
	record.TimerBufferedSignal: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.ExpireBuffered(t, record.KeyHash(ref.Job), ref.Shard)
	}},
	record.TimerSubjectSignals: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireSubject(t, record.KeyHash(ref.Job))
	}},
	record.TimerSignalKey: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireKey(t, record.KeyHash(ref.Job))
	}},
	record.TimerRequest: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireRequest(t, record.KeyHash(ref.Job))
	}},

	// Queues.
	record.TimerRetention: {"retention timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FireRetain(t, t.Env.QueueByID(ref.Step), record.JobState(ref.Shard))
	}},
	record.TimerRetentionExemption: {"retention timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FireNeeded(t, ref.Job)
	}},
	record.TimerPurgeQueue: {"queue purge timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FirePurgeQueue(t, t.Env.QueueByID(ref.Step))
	}},

	// Schedules.
	record.TimerScheduledRun: {"schedule timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireTick(t, schedules.ScheduleID(ref.Job))
	}},
	record.TimerWaitingRun: {"schedule timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireRelease(t, schedules.ScheduleID(ref.Job))
	}},
	record.TimerClockSetBack: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireSetBack(t, schedules.ScheduleID(ref.Job))
	}},
	record.TimerZones: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireZones(t, schedules.ScheduleID(ref.Job), ref.Step == 1)
	}},

	// Other features.
	record.TimerBatch: {"batch timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		batches.FireBatch(t, ref.Job)
	}},
	record.TimerRedrive: {"redrive timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		deadletter.FireRedrive(t, deadletter.RedriveID(ref.Job), redriveWaits)
	}},
	record.TimerReceipt: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		webhooks.FireReceipt(t, ref.Job)
	}},
	record.TimerAuditEvent: {"timer", txn.OwnerOther, audit.ExpireEvent},
	record.TimerDeleteNamespace: {"namespace deletion timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		namespaces.FireNamespace(t, ref.Shard)
	}},
}

// Fire runs a timer that is due.
func (features) Fire(t *txn.Tx, d record.TimerKind, ref record.TaskRef) {
	if fire := timerKinds[d].fire; fire != nil {
		t.WithPromptTimers(func() { fire(t, ref) })
	}
}

// DescribeTimer returns the name under which incidents store a timer kind, and whether the timer
// belongs to a step, a job or neither.
func (features) DescribeTimer(d record.TimerKind) (name string, owner txn.TimerOwner) {
	return cmp.Or(timerKinds[d].name, "timer"), timerKinds[d].owner
}
