// Package undo implements compensation (sagas). When a job fails or is canceled, a separate
// compensation job runs the compensating task of each step that had an effect, in reverse order.
// The losing branches of a race are compensated in the same way while the job continues.
//
// Tx.JobEnded is the usual entry point. plan.go builds the compensation job, and children.go
// extends it to child jobs. A kernel.Undoing record tracks the state for each compensated job.
//
// A job has at most one compensation job at a time. That job does not start while a worker still
// runs a task of the original, and the original cannot be retried until it has finished.
package undo

import "github.com/fanfold/fanfold/fsm/kernel"

// Tx adds the operations of this package to a kernel transaction.
type Tx struct{ *kernel.Tx }

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{t} }

// Checker adds the invariants of compensation to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
