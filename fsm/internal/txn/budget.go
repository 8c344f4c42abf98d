package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// An entry has a budget of work. Whoever waits for an answer waits for the entry before it, and a node that restarts goes through them
// all again; so what an entry causes, at once or by timers, stops when the budget is used up and goes on in the next one, with other
// callers' commands between.
//
// Replicas have to stop at the same place. So what counts is what the work takes by the state alone, about in microseconds of one
// processor: no clock, and not what one of them happens to have in memory (for that see Work).
//
// EntryBudget is the budget, about a tenth of a second. The piece of work that passes it is the last. These numbers are part of what a
// log entry does: a change of one needs a new version (version.go).
var EntryBudget = new(100_000) // a variable for tests

const (
	// StepCost is what a step takes that is made, started, canceled or purged with its job: a record, and its place in a queue.
	StepCost = 4
	// KeyCost is what a key takes.
	KeyCost = 2
	// ReadBytesPerCost and PickBytesPerCost are bytes: so many of a document are gone through for its items, or for one member.
	ReadBytesPerCost, PickBytesPerCost = 500, 200
	// WriteBytesPerCost is bytes that are written and were not in the entry itself: the input of a schedule's job.
	WriteBytesPerCost = 1000
	// GrantCost is what a lease takes: its own record, its task's, its queue's.
	GrantCost = 3 * KeyCost
)

// Spend counts work.
func (t *Tx) Spend(cost int) {
	t.Cost += cost
	t.Op.spend(cost)
	t.M.Did.Charged += cost
}

// SpendJob counts a turn of a job that takes all of its steps.
func (t *Tx) SpendJob(j *job.Job) { t.Spend(KeyCost + StepCost*len(j.Steps)) }

// SpendSteps is SpendJob for a loop over the job's steps, which it also counts in Work.
func (t *Tx) SpendSteps(j *job.Job) {
	t.CountSteps(len(j.Steps))
	t.SpendJob(j)
}

// Spent reports whether the rest has to wait for the next entry.
func (t *Tx) Spent() bool {
	t.Op.countLookup(scanWeight)
	return t.Cost >= *EntryBudget && t.Since(meta.VersionEntryCost)
}
