// Package unique makes one job of several submissions that have a key in common. Begin with Admit, which decides on a submission.
package unique

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the kernel's transaction, with what unique keys do in it.
type Tx struct {
	*kernel.Tx
	// Superseding is called before a job is canceled in favor of a later submission. Admit needs it.
	Superseding func(old *kernel.Job, by record.JobID)
}

// In is t as unique keys have it.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

// Checker is the kernel's check, with the invariants of unique keys.
type Checker struct{ *kernel.Checker }

// For is c as unique keys have it.
func For(c *kernel.Checker) Checker { return Checker{c} }
