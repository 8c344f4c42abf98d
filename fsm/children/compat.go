//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package children

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// KeyChild returns the key of the link from a step or item to its child job.
//
// Deprecated: Use record.KeyChild.
func KeyChild(ref record.TaskRef) []byte { return record.KeyChild(ref) }

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) NewCallID(j *job.Job, at record.TaskRef) record.JobID {
	return NewCallID(t.Core(), j, at)
}

func (t Tx) CreateCall(j *job.Job, at record.TaskRef, id record.JobID, graph, input []byte, o *fsmpb.JobOptions) error {
	return CreateCall(t.Core(), j, at, id, graph, input, o)
}

func (t Tx) Confine(namespace string, graph []byte, scope []string) ([]byte, error) {
	return Confine(t.Core(), namespace, graph, scope)
}

func (t Tx) CauseOf(c *job.Job) *fsmpb.Error { return CauseOf(t.Core(), c) }

func (t Tx) WriteOffCall(at record.TaskRef, cause *fsmpb.Error) { WriteOffCall(t.Core(), at, cause) }

func (t Tx) WaitOver(j *job.Job, i uint32) { WaitOver(t.Core(), j, i) }

func (t Tx) JobPurged(j *job.Job) { JobPurged(t.Core(), j) }

func (t Tx) StepCleared(j *job.Job, i uint32) { StepCleared(t.Core(), j, i) }

func (t Tx) StepWaits(j *job.Job, i uint32) { StepWaits(t.Core(), j, i) }

func (t Tx) MayStart(j *job.Job, unfinished uint64) bool { return MayStart(t.Core(), j, unfinished) }

func (t Tx) ChildID(j *job.Job, at record.TaskRef, name string, path ...uint64) record.JobID {
	return ChildID(t.Core(), j, at, name, path...)
}

func (t Tx) JobEnded(c *job.Job) { JobEnded(t.Core(), c) }

func (t Tx) JobSettled(c *job.Job) { JobSettled(t.Core(), c) }

func (t Tx) FireMany(ref record.TaskRef) { FireMany(t.Core(), ref) }

func (t Tx) StartRecount() { StartRecount(t.Core()) }

func (t Tx) FireRecount(after record.JobID) { FireRecount(t.Core(), after) }
