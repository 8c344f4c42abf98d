// Package children runs child jobs: jobs that are steps of a parent job. A step runs either one
// child (child.go) or one child for each item of a list (items.go), in which case a Many record
// tracks its progress.
//
// Tx.StepWaits starts the children of a step, and Tx.JobEnded passes a child's outcome to its
// parent. The parent stores a link to each child under record.KeyChild, so that a retry reuses the
// child instead of creating another. When a step stops waiting, its running children are canceled
// unless they are detached.
package children

import "github.com/fanfold/fanfold/fsm/kernel"

// Tx adds the operations of this package to a kernel transaction.
type Tx struct{ *kernel.Tx }

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{t} }
