package fsm

import (
	"cmp"
	"math"

	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/signals"
	"github.com/fanfold/fanfold/fsm/undo"
	"github.com/fanfold/fanfold/fsm/unique"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// timerKind is a row of timerKinds.
type timerKind struct {
	// name is stored in incidents, and owner decides which job is quarantined if the timer panics.
	// Changing either needs a new cluster version.
	name  string
	owner txn.TimerOwner
	fire  func(t *txn.Tx, ref record.TaskRef)
}

// timerKinds lists all kinds of timers. record.Duty says what ref means for each. A timer of a kind
// that has no row does nothing.
var timerKinds = [math.MaxUint8 + 1]timerKind{
	// Tasks and steps.
	record.DutyTask:      {"retry timer", txn.OwnerStep, lease.FireRetry},
	record.DutyAttempt:   {"attempt timeout", txn.OwnerStep, worker.FireAttemptTimeout},
	record.DutyQueueWait: {"queue wait timeout", txn.OwnerStep, worker.FireQueueWait},
	record.DutyCopies:    {"speculative execution timer", txn.OwnerStep, worker.FireSpeculation},
	record.DutyStep:      {"delay timer", txn.OwnerStep, workflow.FireDelay},
	record.DutyLate: {"signal timeout", txn.OwnerStep, func(t *txn.Tx, ref record.TaskRef) {
		if !journal.FireDue(t, ref) {
			signals.FireLate(t, ref)
		}
	}},

	// Jobs.
	record.DutyStart: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireStart(t, ref.Job)
	}},
	record.DutyBegin: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.ContinueDeferred(t, ref.Job)
	}},
	record.DutyUndo: {"start timer", txn.OwnerJob, undo.Fire},
	record.DutyStartBy: {"job timeout", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireStartBy(t, ref.Job)
	}},
	record.DutyJobLimit: {"job timeout", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		workflow.FireJobTimeout(t, ref.Job)
	}},
	record.DutyMany: {"child job timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		if !journal.Advance(t, ref) {
			children.FireMany(t, ref)
		}
	}},
	record.DutyBind: {"child job timer", txn.OwnerJob, manage.FirePin},
	record.DutySignals: {"signal delivery timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireSignals(t, ref.Job)
	}},
	record.DutyKeyTurn: {"start timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		unique.FireTurn(t, ref.Job)
	}},
	record.DutyPurge: {"purge timer", txn.OwnerJob, func(t *txn.Tx, ref record.TaskRef) {
		manage.FirePurge(t, ref.Job)
	}},
	record.DutyRecount: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		children.FireRecount(t, ref.Job)
	}},
	record.DutyIndexStuck: {"timer", txn.OwnerOther, indexStuckAfter},
	record.DutyOffer:      {"timer", txn.OwnerOther, journal.FireOffers},

	// Keys and uploads.
	record.DutyUserKey: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		submit.FireKeyExpiry(t, record.KeyHash(ref.Job))
	}},
	record.DutyUnique: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		unique.PeriodOver(t, record.KeyHash(ref.Job), canceling)
	}},
	record.DutyBlob: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		payload.DropBlob(t, record.BlobID(ref.Job))
	}},

	// Signals.
	record.DutyLetter: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireLetter(t, record.KeyHash(ref.Job), ref.Shard)
	}},
	record.DutySubject: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireSubject(t, record.KeyHash(ref.Job))
	}},
	record.DutySignalKey: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireKey(t, record.KeyHash(ref.Job))
	}},
	record.DutyRequest: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		signals.FireRequest(t, record.KeyHash(ref.Job))
	}},

	// Queues.
	record.DutyRetain: {"retention timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FireRetain(t, t.M.QueueByID(ref.Step), record.JobState(ref.Shard))
	}},
	record.DutyNeeded: {"retention timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FireNeeded(t, ref.Job)
	}},
	record.DutyPurgeQueue: {"queue purge timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		queues.FirePurgeQueue(t, t.M.QueueByID(ref.Step))
	}},

	// Schedules.
	record.DutyTick: {"schedule timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireTick(t, schedules.ScheduleID(ref.Job))
	}},
	record.DutyRelease: {"schedule timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireRelease(t, schedules.ScheduleID(ref.Job))
	}},
	record.DutySetBack: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireSetBack(t, schedules.ScheduleID(ref.Job))
	}},
	record.DutyZones: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		schedules.FireZones(t, schedules.ScheduleID(ref.Job), ref.Step == 1)
	}},

	// Other features.
	record.DutyBatch: {"batch timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		batches.FireBatch(t, ref.Job)
	}},
	record.DutyRedrive: {"redrive timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		dead.FireRedrive(t, dead.RedriveID(ref.Job), redriveWaits)
	}},
	record.DutyReceipt: {"timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		webhooks.FireReceipt(t, ref.Job)
	}},
	record.DutyDeed: {"timer", txn.OwnerOther, audit.FireDeed},
	record.DutyNamespace: {"namespace deletion timer", txn.OwnerOther, func(t *txn.Tx, ref record.TaskRef) {
		namespaces.FireNamespace(t, ref.Shard)
	}},
}

// Fire runs a timer that is due.
func (features) Fire(t *txn.Tx, d record.Duty, ref record.TaskRef) {
	if fire := timerKinds[d].fire; fire != nil {
		t.WithPromptTimers(func() { fire(t, ref) })
	}
}

// DescribeTimer returns the name under which incidents store a timer kind, and whether the timer
// belongs to a step, a job or neither.
func (features) DescribeTimer(d record.Duty) (name string, owner txn.TimerOwner) {
	return cmp.Or(timerKinds[d].name, "timer"), timerKinds[d].owner
}
