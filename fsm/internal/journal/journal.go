package journal

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// function is a step that runs a durable function, within a transaction.
type function struct {
	t   *txn.Tx
	j   *job.Job
	ref record.TaskRef
}

// each calls do for the steps of a job that are functions.
func each(t *txn.Tx, j *job.Job, do func(function)) {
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
	payload.Claim(f.t, e.Value, f.j)
	f.t.Charge(f.j, e.Size())
	f.put(h.Count, e)
}

// finish stores the outcome of entry n: a value, an error or neither. The caller saves the header.
func (f function) finish(h *job.Journal, n uint64, e *job.Entry, v job.Value, failure *fsmpb.Error) {
	before := e.Size()
	e.Value, e.Err, e.FinishedMS = v, failure, f.t.Now
	h.Bytes += e.Size() - before
	payload.Claim(f.t, v, f.j)
	f.t.Charge(f.j, e.Size()-before)
	f.put(n, e)
}
