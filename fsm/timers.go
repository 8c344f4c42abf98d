package fsm

import (
	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/signals"
	"github.com/fanfold/fanfold/fsm/undo"
	"github.com/fanfold/fanfold/fsm/unique"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// Fire does what is due: the list of all that timers stand for.
func (joined) Fire(t *kernel.Tx, d record.Duty, ref record.TaskRef) {
	t.WithPromptTimers(func() { fire(t, d, ref) })
}

func fire(t *kernel.Tx, d record.Duty, ref record.TaskRef) {
	switch d {
	case record.DutyUnique:
		unique.In(t).PeriodOver(record.KeyHash(ref.Job))
	case record.DutyUserKey:
		t.FireUserKey(record.KeyHash(ref.Job))
	case record.DutyBatch:
		batches.In(t).FireBatch(ref.Job)
	case record.DutyCopies:
		t.FireCopies(ref)
	case record.DutyTask:
		t.FireTask(ref)
	case record.DutyStep:
		t.FireStep(ref)
	case record.DutyLate:
		signals.In(t).FireLate(ref)
	case record.DutyLetter:
		signals.In(t).FireLetter(record.KeyHash(ref.Job), ref.Shard)
	case record.DutySignals:
		signals.In(t).FireSignals(ref.Job)
	case record.DutySubject:
		signals.In(t).FireSubject(record.KeyHash(ref.Job))
	case record.DutySignalKey:
		signals.In(t).FireKey(record.KeyHash(ref.Job))
	case record.DutyMany:
		children.In(t).FireMany(ref)
	case record.DutyBind:
		t.FireBind(ref)
	case record.DutyNeeded:
		queues.In(t).FireNeeded(ref.Job)
	case record.DutyRecount:
		children.In(t).FireRecount(ref.Job)
	case record.DutyUndo:
		undo.In(t).Fire(ref)
	case record.DutyStart:
		t.FireStart(ref.Job)
	case record.DutyPurge:
		t.FirePurge(ref.Job)
	case record.DutyBlob:
		t.DropBlob(record.BlobID(ref.Job))
	case record.DutyReceipt:
		webhooks.In(t).FireReceipt(ref.Job)
	case record.DutyRetain:
		queues.In(t).FireRetain(t.M.QueueByID(ref.Step), record.JobState(ref.Shard))
	case record.DutyPurgeQueue:
		queues.In(t).FirePurgeQueue(t.M.QueueByID(ref.Step))
	case record.DutyTick:
		schedules.In(t).FireTick(schedules.ScheduleID(ref.Job))
	case record.DutyRelease:
		schedules.In(t).FireRelease(schedules.ScheduleID(ref.Job))
	case record.DutyBegin:
		t.FireBegin(ref.Job)
	case record.DutyRedrive:
		dead.In(t).FireRedrive(dead.RedriveID(ref.Job), redriveWaits)
	case record.DutyAttempt:
		t.FireAttempt(ref)
	case record.DutyQueueWait:
		t.FireQueueWait(ref)
	case record.DutyStartBy:
		t.FireStartBy(ref.Job)
	case record.DutyJobLimit:
		t.FireJobLimit(ref.Job)
	case record.DutySetBack:
		schedules.In(t).FireSetBack(schedules.ScheduleID(ref.Job))
	case record.DutyDeed:
		audit.In(t).FireDeed(ref)
	case record.DutyNamespace:
		namespaces.In(t).FireNamespace(ref.Shard)
	case record.DutyZones:
		schedules.In(t).FireZones(schedules.ScheduleID(ref.Job), ref.Step == 1)
	}
}
