// Package unique deduplicates submissions that share a unique key. It implements the four modes of
// fsmpb.Unique: unique, throttle, debounce and keep-latest.
//
// Each key in use has one record (uniqueKey), which names the job that holds it and at most one job
// that waits for it. Tx.Admit decides what happens to a new submission, and lifecycle.go acquires
// and releases keys as jobs start and end.
//
// A key's record changes atomically with its job, in the same log entry, so a lock can be neither
// orphaned nor lost. A lock with a TTL in a separate store fails both ways: a crashed worker leaves
// it behind and new work is silently dropped, or it expires before the work is done
// (docs/internals/rationale.md, sections 12 and 23). The price is one small record for each job
// with a key.
package unique

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx adds the operations of this package to a kernel transaction.
type Tx struct {
	*kernel.Tx
	// Superseding is called before a job is canceled in favor of a later submission. It must be set
	// for Admit.
	Superseding func(old *kernel.Job, by record.JobID)
}

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

// Checker adds the invariants of unique keys to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
