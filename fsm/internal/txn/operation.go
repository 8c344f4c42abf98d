package txn

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/window"
	"github.com/fanfold/fanfold/fsm/record"
)

// An entry is a sequence of operations: timers, commands and grants. Apply notes which one it is
// in, so that a panic can be attributed to it (quarantine/recovery.go), and counts its work, so that an endless
// loop becomes a panic.

// Phase is the kind of an operation.
type Phase uint8

const (
	PhaseEntry     Phase = iota // bookkeeping between operations
	PhaseTimer                  // n counts the entry's timers
	PhaseCommand                // n is the command's position in the entry
	PhaseChoose                 // choosing the next task of queue n
	PhaseGrant                  // granting ref, which has sequence number n in its lane
	PhaseSpeculate              // speculative execution for the map ref
)

// Site identifies an operation within an entry. It is the same in every run of that entry.
type Site struct {
	Phase Phase
	N     uint64
	Ref   record.TaskRef
}

// operation is the operation in progress.
type operation struct {
	Site
	TimerKind    record.Duty    // PhaseTimer
	Lane         *dispatch.Lane // PhaseGrant
	GrantsBefore int            // PhaseGrant: the leases that the entry had given before
	Focus        record.JobID   // set by an operation that goes through several jobs
	LastJob      record.JobID   // the job that Tx.Job returned last

	Quarantining *job.Job // nil outside a quarantine
	Part         string   // of that quarantine; "" outside one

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

func (t *Tx) Enter(s Site) { t.Op = operation{Site: s} }

// EnterGrant begins the grant of the head of a lane, and returns its job.
func (t *Tx) EnterGrant(l *dispatch.Lane, head window.Item) *job.Job {
	t.Enter(Site{PhaseGrant, head.Minor, head.Ref})
	t.Op.Lane, t.Op.GrantsBefore = l, t.GrantCount()
	j := t.Job(head.Ref.Job)
	if j.Quarantined() {
		panic("fsm: task " + head.Ref.String() + " of a quarantined job is in a queue")
	}
	return j
}

// LeaveGrant ends it.
func (t *Tx) LeaveGrant() {
	if t.M.Opts.AfterOperation != nil {
		t.AfterOperation("dispatch", t.Op.Ref.Job)
	}
	t.Op.Site = Site{}
}

func (o *operation) spend(cost int) {
	if cost > 0 {
		o.idle = 0
	}
	o.cost += cost
	if o.cost > maxOperationCost {
		panic(errEndless)
	}
}

func (o *operation) countLookup(weight int) {
	o.idle += weight
	if o.idle > maxIdle {
		panic(errEndless)
	}
}

// AfterOperation calls Options.AfterOperation.
func (t *Tx) AfterOperation(what string, id record.JobID) {
	op, workflow := t.Op, ""
	if j := t.Job(id); j != nil {
		workflow = j.Plan.Graph.Name
	}
	t.Op = op
	t.M.Opts.AfterOperation(what, id, workflow)
}

// DescribeCommand returns the name of a command and the job that it names, if any.
func DescribeCommand(c *fsmpb.Command) (name string, id record.JobID) {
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
