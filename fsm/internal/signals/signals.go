// Package signals delivers messages from outside the cluster to the steps that
// wait for them.
//
// SendSignal addresses a signal in one of three ways:
//
//   - To a job, by ID or key. The signal goes into the job's inbox (inbox.go).
//   - To a subject, such as an order number, which a waiting step reads from its input
//     (subject.go).
//   - To a job that is submitted together with the signal unless it exists (start.go, entity.go).
//
// An approval link (Link) lets a person send a signal without credentials, or answer the question
// of a durable function (question.go).
//
// A signal that arrives early is buffered, and signals are delivered in order of arrival
// (deliver.go). Each goes to one step. If a retry or a lost race discards that step's work, the
// signal returns to its buffer (receipt.go). A signal with a key is accepted only once within a
// week (dedup.go). One that does not decode is set aside (set_aside.go, reopen.go).
//
// A request is a signal whose sender waits for the reply of a task (request.go).
package signals

import "github.com/fanfold/fanfold/fsm/internal/kernel"

// View adds the queries of this package to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// Checker adds the invariants of signals to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
