//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package undo

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) DiscardCall(child *job.Job) { DiscardCall(t.Core(), child) }

func (t Tx) RevertCall(child *job.Job) { RevertCall(t.Core(), child) }

func (t Tx) StepWaits(by *job.Job, i uint32) { StepWaits(t.Core(), by, i) }

func (t Tx) StepCleared(j *job.Job, i uint32) { StepCleared(t.Core(), j, i) }

func (t Tx) Fire(ref record.TaskRef) { Fire(t.Core(), ref) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) RaceDecided(j *job.Job) { RaceDecided(t.Core(), j) }

func (t Tx) LosersPending(j *job.Job) bool { return LosersPending(t.Core(), j) }

func (t Tx) JobDue(j *job.Job) (held bool) { return JobDue(t.Core(), j) }

func (t Tx) JobHeld(j *job.Job) bool { return JobHeld(t.Core(), j) }

func (t Tx) JobPurged(j *job.Job) { JobPurged(t.Core(), j) }

func (t Tx) MayReopen(j *job.Job) *refusal.Refusal { return MayRunAgain(t.Core(), j) }

func (t Tx) JobReopened(j *job.Job) { JobReopened(t.Core(), j) }
