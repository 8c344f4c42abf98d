// Package tasklog stores the lines that running tasks write to sdk.Log.
//
// Tx.LogTask stores the lines of one task in one command as a chunk. Chunks are numbered
// consecutively within a job, so View.Logs follows all of a job's tasks with one cursor. The job
// and each task have a header that tracks their chunks and total size. When a task exceeds
// LogTaskMax or a job exceeds LogJobMax, its oldest chunks are evicted. A log is deleted with its
// job.
package tasklog

import "github.com/fanfold/fanfold/fsm/kernel"

// Tx adds the operations of this package to a kernel transaction.
type Tx struct{ *kernel.Tx }

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{t} }

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of task logs to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
