//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package tasklog

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) LogTask(c *fsmpb.LogTask) txn.Answer { return LogTask(t.Core(), c) }

func (t Tx) RunEnded(j *job.Job) { RunEnded(t.Core(), j) }

func (t Tx) FieldMissing(j *job.Job, i uint32, field string) { FieldMissing(t.Core(), j, i, field) }
