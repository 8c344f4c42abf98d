// Package batches groups jobs into batches, counts how they end, and submits a
// batch's callbacks as jobs: on the first failure, on completion, and on success.
//
// CreateBatch creates a batch, and a job joins it through its submission options. member.go
// counts the jobs as they start and end. View.Batch returns a BatchView.
//
// A batch's counters always match its member keys, so no job is counted twice. A batch finishes
// only when it is closed and has no unfinished job. Each callback is submitted at most once, and a
// rejected one is retried.
package batches

import "github.com/fanfold/fanfold/fsm/internal/kernel"

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of batches to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
