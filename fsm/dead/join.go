// Package dead implements the dead-letter queue: an index of the jobs in FAILURE, ordered by
// namespace and end time. A job is in the index exactly while it is in that state.
//
// View.Dead lists the jobs, and View.DeadGroups groups them by error. Tx.DiscardJob deletes one
// job. Tx.StartRedrive starts a redrive, which retries or discards all matching jobs at a limited
// rate.
package dead

import "github.com/fanfold/fanfold/fsm/kernel"

// Tx adds the operations of this package to a kernel transaction.
type Tx struct{ *kernel.Tx }

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{t} }

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of the dead-letter queue to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
