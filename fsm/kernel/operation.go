package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// An entry is a sequence of operations: timers, commands and grants. Apply notes which one it is
// in, so that a panic can be attributed to it (remedy.go), and counts its work, so that an endless
// loop becomes a panic.

// phase is the kind of an operation.
type phase uint8

const (
	phaseEntry   phase = iota // bookkeeping between operations
	phaseTimer                // n counts the entry's timers
	phaseCommand              // n is the command's position in the entry
	phaseChoose               // choosing the next task of queue n
	phaseGrant                // granting ref, which has sequence number n in its lane
	phaseCopy                 // speculative execution for the map ref
)

// site identifies an operation within an entry. It is the same in every run of that entry.
type site struct {
	phase phase
	n     uint64
	ref   record.TaskRef
}

// operation is the operation in progress.
type operation struct {
	site
	duty    record.Duty  // phaseTimer
	lane    *lane        // phaseGrant
	granted int          // phaseGrant: the leases that the entry had given before
	focus   record.JobID // set by an operation that goes through several jobs
	last    record.JobID // the job that Tx.Job returned last

	quarantining *Job   // nil outside a quarantine
	part         string // of that quarantine; "" outside one

	cost int // passed to Spend
	idle int // look-ups since the last Spend, weighted
}

// The limits that stop an endless loop. They count what an operation does by the state alone, so
// they do not depend on a clock or on a cache. Lowering one needs a new cluster version.
const (
	// maxOperationCost is about two minutes of work in the units of Spend. The watchdog ends a
	// node after one minute, so no entry of an earlier version has reached it.
	maxOperationCost = 1 << 27
	// maxIdle stops a loop that calls Spent, Ascend or Job and never spends anything. It allows
	// 131,072 scans in a row, which take less than a second.
	maxIdle = 1 << 22
	// scanWeight is what a scan or a budget check counts toward maxIdle. A job counts 1.
	scanWeight = 32
)

const errEndless = "fsm: endless loop: the operation exceeded its work limit"

func (t *Tx) enter(s site) { t.op = operation{site: s} }

func (o *operation) spend(cost int) {
	if cost > 0 {
		o.idle = 0
	}
	if o.cost += cost; o.cost > maxOperationCost {
		panic(errEndless)
	}
}

func (o *operation) look(weight int) {
	if o.idle += weight; o.idle > maxIdle {
		panic(errEndless)
	}
}

// planted calls Options.AfterOperation.
func (t *Tx) planted(what string, id record.JobID) {
	op, workflow := t.op, ""
	if j := t.Job(id); j != nil {
		workflow = j.Plan.Graph.Name
	}
	t.op = op
	t.M.Opts.AfterOperation(what, id, workflow)
}

// describeCommand returns the name of a command and the job that it names, if any.
func describeCommand(c *fsmpb.Command) (name string, id record.JobID) {
	m := c.ProtoReflect()
	field := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind"))
	if field == nil {
		return "", id
	}
	switch body := m.Get(field).Message().Interface().(type) {
	case interface{ GetTask() *fsmpb.TaskRef }:
		id, _ = record.JobIDOf(body.GetTask().GetJob())
	case interface{ GetJob() []byte }:
		id, _ = record.JobIDOf(body.GetJob())
	}
	return string(field.Message().Name()), id
}

// timerOwner says what the reference of a timer names.
type timerOwner uint8

const (
	ownerOther timerOwner = iota
	ownerJob
	ownerStep // the timer exists only while a step of the job is in a certain state
)

// describeTimer returns the name of a timer kind, as incidents store it.
func describeTimer(d record.Duty) (name string, owner timerOwner) {
	switch d {
	case record.DutyTask:
		return "retry timer", ownerStep
	case record.DutyStep:
		return "delay timer", ownerStep
	case record.DutyLate:
		return "signal timeout", ownerStep
	case record.DutyAttempt:
		return "attempt timeout", ownerStep
	case record.DutyQueueWait:
		return "queue wait timeout", ownerStep
	case record.DutyCopies:
		return "speculative execution timer", ownerStep
	case record.DutyStart, record.DutyBegin, record.DutyUndo:
		return "start timer", ownerJob
	case record.DutyStartBy, record.DutyJobLimit:
		return "job timeout", ownerJob
	case record.DutyMany, record.DutyBind:
		return "child job timer", ownerJob
	case record.DutySignals:
		return "signal delivery timer", ownerJob
	case record.DutyPurge:
		return "purge timer", ownerJob
	case record.DutyTick, record.DutyRelease:
		return "schedule timer", ownerOther
	case record.DutyRetain, record.DutyNeeded:
		return "retention timer", ownerOther
	case record.DutyPurgeQueue:
		return "queue purge timer", ownerOther
	case record.DutyBatch:
		return "batch timer", ownerOther
	case record.DutyRedrive:
		return "redrive timer", ownerOther
	case record.DutyNamespace:
		return "namespace deletion timer", ownerOther
	}
	return "timer", ownerOther
}
