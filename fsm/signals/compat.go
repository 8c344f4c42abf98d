//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package signals

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) Peek(j *job.Job, limit int) (all []job.BufferedSignal) {
	return Peek(t.Core(), j, limit)
}

func (t Tx) PeekNames(j *job.Job, last uint64) (all []job.BufferedSignal) {
	return PeekNames(t.Core(), j, last)
}

func (t Tx) FireKey(h record.KeyHash) { FireKey(t.Core(), h) }

func (t Tx) DropKeyIn(namespace string, h record.KeyHash, stored []byte) {
	DropKeyIn(t.Core(), namespace, h, stored)
}

func (t Tx) StepWaits(j *job.Job, i uint32) { StepWaits(t.Core(), j, i) }

func (t Tx) WaitOver(j *job.Job, i uint32) { WaitOver(t.Core(), j, i) }

func (t Tx) FireSignals(id record.JobID) { FireSignals(t.Core(), id) }

func (t Tx) FireLate(ref record.TaskRef) { FireLate(t.Core(), ref) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) Oldest(j *job.Job, name string) uint64 { return Oldest(t.Core(), j, name) }

func (t Tx) Take(j *job.Job, name string) (seq uint64, doc []byte) { return Take(t.Core(), j, name) }

func (t Tx) TakeFor(j *job.Job, name string, e *job.Entry) (doc []byte) {
	return TakeFor(t.Core(), j, name, e)
}

func (t Tx) PutBack(j *job.Job, name string, seq uint64, doc []byte) {
	PutBack(t.Core(), j, name, seq, doc)
}

func (t Tx) PutBackFrom(j *job.Job, name string, e *job.Entry) { PutBackFrom(t.Core(), j, name, e) }

func (t Tx) FunctionContinued(j *job.Job) { FunctionContinued(t.Core(), j) }

func (t Tx) HasBuffered(j *job.Job) bool { return HasBuffered(t.Core(), j) }

func (t Tx) AwaitRequest(j *job.Job, function record.TaskRef, id record.KeyHash) *Request {
	return AwaitRequest(t.Core(), j, function, id)
}

func (t Tx) JobPurged(j *job.Job) { JobPurged(t.Core(), j) }

func (t Tx) CreateLink(c *fsmpb.CreateLink) txn.Answer { return CreateLink(t.Core(), c) }

func (t Tx) UseLink(c *fsmpb.UseLink) txn.Answer { return UseLink(t.Core(), c) }

func (t Tx) StepCleared(j *job.Job, i uint32) { StepCleared(t.Core(), j, i) }

func (t Tx) WaitJudged(j *job.Job, i, race uint32, interrupted bool) {
	WaitJudged(t.Core(), j, i, race, interrupted)
}

func (t Tx) RunEnded(j *job.Job) (consumed bool) { return RunEnded(t.Core(), j) }

func (t Tx) IsNewRequest(c *fsmpb.SendSignal) bool { return IsNewRequest(t.Core(), c) }

func (t Tx) PurgeReplies(c *fsmpb.PurgeReplies) (a txn.Answer) { return PurgeReplies(t.Core(), c) }

func (t Tx) FireRequest(id record.KeyHash) { FireRequest(t.Core(), id) }

func (t Tx) DropRequestIn(namespace string, id record.KeyHash, stored []byte) {
	DropRequestIn(t.Core(), namespace, id, stored)
}

func (t Tx) Reply(j *job.Job, replies []*fsmpb.Reply) { Reply(t.Core(), j, replies) }

func (t Tx) SendSignal(c *fsmpb.SendSignal) txn.Answer { return SendSignal(t.Core(), c) }

func (t Tx) SendMessage(c *fsmpb.SendSignal) txn.Answer { return SendMessage(t.Core(), c) }

func (t Tx) FireLetter(h record.KeyHash, seq uint64) { FireLetter(t.Core(), h, seq) }

func (t Tx) FireSubject(h record.KeyHash) { FireSubject(t.Core(), h) }

func (t Tx) DropSubjectIn(namespace string, h record.KeyHash, stored []byte) {
	DropSubjectIn(t.Core(), namespace, h, stored)
}
