package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/invariant"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Checker is the invariant checker that feature packages use.
type Checker struct {
	invariant.Checker
	Machine *Machine
}

// features is what package fsm implements to connect the feature packages. It adds to the hooks of a
// transaction those that the machine calls itself.
type features interface {
	txn.Hooks
	// Deferrable reports whether a command may be left to a later entry when the budget is spent.
	Deferrable(t *txn.Tx, c *fsmpb.Command) bool
	// Load reads the features' in-memory state from the store.
	Load(m *Machine)
	// WouldReopen is MayReopen for the dry run of a retry.
	WouldReopen(v *View, a manage.Ancestry, j *job.Job) *refusal.Refusal
	// CheckJob checks the features' invariants for one job, and reports whether one of them delays
	// its start.
	CheckJob(c *Checker, j *job.Job) (held bool)
	// Check checks the features' invariants that span jobs.
	Check(c *Checker)
}
