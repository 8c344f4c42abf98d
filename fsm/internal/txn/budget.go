package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// EntryBudget limits each phase of a log entry (timers, commands and dispatch) to about a tenth of
// a second of work. Every client waits for the entries before its own, and a restarting node
// replays them. So the work that an entry causes, directly or through timers, stops when the budget
// is spent, and continues in the next entry, which lets other commands run in between. The piece of
// work that exceeds the budget is still completed.
//
// All replicas must stop at the same point. Costs are therefore estimated from the state alone,
// roughly in microseconds of CPU time, and never depend on a clock or a cache (unlike
// nodestats.Work).
//
// The budget and the costs below are part of an entry's effect: changing one needs a new cluster
// version (meta/version.go).
var EntryBudget = 100_000 // a variable for tests

const (
	// StepCost is the cost of creating, starting, canceling or purging one step of a job: its
	// record and its queue entry.
	StepCost = 4
	// KeyCost is the cost of reading or writing one key.
	KeyCost = 2
	// ReadBytesPerCost and PickBytesPerCost are how many bytes of a document one unit of cost
	// scans, when listing its items and when looking for one member.
	ReadBytesPerCost, PickBytesPerCost = 500, 200
	// WriteBytesPerCost is how many bytes one unit of cost writes. It applies to bytes that are not
	// in the entry itself, such as the input of a scheduled job.
	WriteBytesPerCost = 1000
	// GrantCost is the cost of a grant, which writes the records of the lease, the task and the
	// queue.
	GrantCost = 3 * KeyCost
)

// Spend charges a cost to the entry's budget. It panics if the current operation exceeds
// maxOperationCost.
func (t *Tx) Spend(cost int) {
	t.Cost += cost
	t.Op.spend(cost)
	t.Env.EntryWork.Charged += cost
}

// SpendJob charges for an operation that affects every step of a job.
func (t *Tx) SpendJob(j *job.Job) { t.Spend(KeyCost + StepCost*len(j.Steps)) }

// SpendSteps is SpendJob for a loop over the job's steps, which it also counts in nodestats.Work.
func (t *Tx) SpendSteps(j *job.Job) {
	t.CountSteps(len(j.Steps))
	t.SpendJob(j)
}

// Spent reports whether the entry's budget is used up, so that remaining work must wait for the
// next entry.
func (t *Tx) Spent() bool {
	t.Op.countLookup(scanWeight)
	return t.Cost >= EntryBudget && t.Since(meta.VersionEntryCost)
}
