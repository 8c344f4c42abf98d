// Package journal implements durable functions: tasks whose workers record what they have done, so
// that any worker can replay a function up to where it stopped.
//
// A function is an ordinary task for dispatch, retries and limits. Its worker appends entries with
// the command WriteJournal (write.go). A step is finished when it is appended. A call starts a child
// job (calls.go), and finishes when that has ended and has been compensated. Timers and signals
// finish while the function waits for them (wait.go). A question finishes with its answer
// (question.go).
//
// The write that appends the entries can also suspend the function: its lease ends, and its step is
// WAITING until the awaited entries have finished. Because that is one command, no outcome can
// arrive between the decision to wait and the wait.
//
// A worker whose code does not fit the journal holds the function (offers.go).
//
// Entries are removed only by continue-as-new and by a retry of the job (reset.go), or by a rewind
// (rewind.go), which keeps receipts of the messages among them (receipts.go). Package undo
// reads them to plan the compensation.
//
// Starting, canceling or retrying a child job can end it at once, which calls back into this
// package. So a function that does one of these stores the header first, and reads it again after.
package journal

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// function is a step that runs a durable function, within a transaction.
type function struct {
	t   *kernel.Tx
	j   *job.Job
	ref record.TaskRef
}

// each calls do for the steps of a job that are functions.
func each(t *kernel.Tx, j *job.Job, do func(function)) {
	for _, i := range j.Plan.Graph.FunctionSteps() {
		do(function{t, j, j.Ref(uint32(i))})
	}
}

func (f function) task() *job.Task { return &f.j.Steps[f.ref.Step].Task }

func (f function) header() *job.Journal {
	f.t.Spend(txn.KeyCost)
	return job.ReadJournal(f.t, f.ref)
}

func (f function) save(h *job.Journal) {
	f.t.Set(job.KeyJournal(f.ref), h.Encode())
	f.t.MarkChanged(f.j)
}

func (f function) entry(n uint64) *job.Entry {
	e := job.ReadEntry(f.t, f.ref, n)
	f.t.Spend(txn.KeyCost + len(e.Value.Inline)/txn.ReadBytesPerCost)
	return e
}

func (f function) put(n uint64, e *job.Entry) {
	f.t.Spend(txn.KeyCost)
	f.t.Set(job.KeyEntry(f.ref, n), e.Encode())
}

// link returns the reference under which the child job of call n is linked.
func (f function) link(n uint64) record.TaskRef {
	at := f.ref
	at.Shard = n
	return at
}

// append adds an entry. The caller saves the header.
func (f function) append(h *job.Journal, e *job.Entry) {
	f.settleMessage(h, e)
	h.Count++
	h.Failing = nil
	h.Begun = nil
	h.Bytes += e.Size()
	payload.Claim(f.t.Core(), e.Value, f.j)
	f.t.Charge(f.j, e.Size())
	f.put(h.Count, e)
}

// finish stores the outcome of entry n: a value, an error or neither. The caller saves the header.
func (f function) finish(h *job.Journal, n uint64, e *job.Entry, v job.Value, failure *fsmpb.Error) {
	before := e.Size()
	e.Value, e.Err, e.FinishedMS = v, failure, f.t.Now
	h.Bytes += e.Size() - before
	payload.Claim(f.t.Core(), v, f.j)
	f.t.Charge(f.j, e.Size()-before)
	f.put(n, e)
}
