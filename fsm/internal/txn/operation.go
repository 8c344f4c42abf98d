package txn

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// An entry is a sequence of operations: timers, commands and grants. Apply tracks the current one,
// so that a panic can be attributed to it (quarantine/recovery.go). It also counts the operation's
// work, so that an endless loop becomes a panic.

// Phase is the kind of an operation.
type Phase uint8

// The phases. N and Ref are the fields of Site.
const (
	PhaseEntry     Phase = iota // bookkeeping between operations
	PhaseTimer                  // the entry's timer number N
	PhaseCommand                // the command at position N in the entry
	PhaseChoose                 // choosing the next task of the queue with ID N
	PhaseGrant                  // granting Ref, which has sequence number N in its lane
	PhaseSpeculate              // speculative execution for the map Ref
)

// Site identifies an operation within an entry. It stays the same when the entry is applied again
// after a panic.
type Site struct {
	Phase Phase
	N     uint64
	Ref   record.TaskRef
}

// operation is the operation in progress.
type operation struct {
	Site
	TimerKind    record.TimerKind // set in PhaseTimer
	Lane         *dispatch.Lane   // set in PhaseGrant
	GrantsBefore int              // set in PhaseGrant: the entry's GrantCount before this grant
	Focus        record.JobID     // the current job of an operation that handles several
	LastJob      record.JobID     // the job that Tx.Job returned last

	Quarantining *job.Job // the job being quarantined, or nil
	Part         string   // the current part of that quarantine, or ""

	cost    int // total passed to Spend
	lookups int // weighted lookups since the last Spend
}

// These limits stop an endless loop. The counts depend only on the state, not on a clock or a
// cache, so all replicas stop at the same point. Lowering a limit needs a new cluster version.
const (
	// maxOperationCost is about two minutes of work in the units of Spend. The watchdog stops a
	// node after one minute, so the limit cannot change the effect of an entry that an older
	// release has applied.
	maxOperationCost = 1 << 27
	// maxIdle stops a loop that calls Spent, Ascend or Job and never spends anything. It allows
	// 131,072 scans in a row, which take less than a second.
	maxIdle = 1 << 22
	// scanWeight is what a scan or a budget check counts toward maxIdle. A job lookup counts 1.
	scanWeight = 32
)

const errEndless = "fsm: endless loop: the operation exceeded its work limit"

// Enter starts a new operation, and resets the counts that detect an endless loop.
func (t *Tx) Enter(s Site) { t.Op = operation{Site: s} }

// EnterGrant starts the operation that grants the head of a lane, and returns that task's job.
func (t *Tx) EnterGrant(l *dispatch.Lane, head headcache.Item) *job.Job {
	t.Enter(Site{PhaseGrant, head.Minor, head.Ref})
	t.Op.Lane, t.Op.GrantsBefore = l, t.GrantCount()
	j := t.Job(head.Ref.Job)
	if j.Quarantined() {
		panic("fsm: task " + head.Ref.String() + " of a quarantined job is in a queue")
	}
	return j
}

// LeaveGrant ends the operation that EnterGrant started.
func (t *Tx) LeaveGrant() {
	if t.Env.Opts.AfterOperation != nil {
		t.AfterOperation("dispatch", t.Op.Ref.Job)
	}
	t.Op.Site = Site{}
}

func (o *operation) spend(cost int) {
	if cost > 0 {
		o.lookups = 0
	}
	o.cost += cost
	if o.cost > maxOperationCost {
		panic(errEndless)
	}
}

func (o *operation) countLookup(weight int) {
	o.lookups += weight
	if o.lookups > maxIdle {
		panic(errEndless)
	}
}

// AfterOperation calls Options.AfterOperation, which must be set, and leaves Tx.Op unchanged.
func (t *Tx) AfterOperation(what string, id record.JobID) {
	op, workflow := t.Op, ""
	if j := t.Job(id); j != nil {
		workflow = j.Plan.Graph.Name
	}
	t.Op = op
	t.Env.Opts.AfterOperation(what, id, workflow)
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
