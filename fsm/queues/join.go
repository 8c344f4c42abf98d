// Package queues implements the operator's controls over queues: settings, pausing and draining
// (settings.go), purging (purge_queue.go), rate and concurrency limits (limits.go), quotas
// (admission.go), and the retention of ended jobs by count and size (retention.go).
//
// The records, kernel.Queue and kernel.Limit, belong to the kernel, which dispatches tasks by them.
// This package validates and applies the commands that change them. A job counts toward the queue
// of its first step. Work that grows with the size of a queue is spread over entries by timers.
package queues

import "github.com/fanfold/fanfold/fsm/kernel"

// Tx adds the operations of this package to a kernel transaction.
type Tx struct{ *kernel.Tx }

// In returns t as this package's Tx.
func In(t *kernel.Tx) Tx { return Tx{t} }

// Checker adds the invariants of queues to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }
