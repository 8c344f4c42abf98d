package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// receipt records which buffer a step's signal came from, so that the signal can be put back. That
// happens when a retry clears the step, or when a race interrupts the work that the signal started.
// The signal's value is not copied here: it is the step's result.
//
// An interrupted signal is put back when the run ends, not when the race is decided. Until then a
// retry may run the race again and keep the step, and the signal would be delivered twice.
type receipt struct {
	seq      uint64         // the signal's arrival number
	subject  record.KeyHash // zero if it came from the job's inbox
	lostRace uint32         // 1 + the step index of the race that interrupted it; 0 if none
	returned bool
	request  record.KeyHash // zero for a plain signal
}

func (r *receipt) encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(r.seq)
	e.Raw(r.subject[:])
	e.Uint(uint64(r.lostRace))
	e.Bool(r.returned)
	if r.request != (record.KeyHash{}) {
		e.Raw(r.request[:])
	}
	return e
}

func decodeReceipt(b []byte) *receipt {
	d := record.NewDecoder("signal receipt", b)
	r := &receipt{seq: d.Uint()}
	copy(r.subject[:], d.Raw(len(r.subject)))
	r.lostRace, r.returned = d.U32(), d.Bool()
	if len(d.Rest) > 0 {
		copy(r.request[:], d.Raw(len(r.request)))
	}
	d.End()
	return r
}

func saveReceipt(t *txn.Tx, j *job.Job, i uint32, r *receipt) {
	t.Set(keyReceipt(j.Ref(i)), r.encode())
}

// receiptOf returns the receipt of a signal step, or nil if the step has received no signal.
func receiptOf(t *txn.Tx, j *job.Job, i uint32) *receipt {
	t.Spend(txn.KeyCost)
	if b := t.Get(keyReceipt(j.Ref(i))); b != nil {
		return decodeReceipt(b)
	}
	b := j.ResultOf(t, j.Ref(i))
	if b == nil || isTimeout(resultOf(t, j, i)) {
		return nil
	}
	// The signal was received before VersionSignalBuffers and has no receipt. Derive its arrival
	// number from the log index of the delivery. That sorts before all real sequence numbers, which
	// are times in units of 1/4096 ms.
	const stepBits = 14
	return &receipt{seq: job.DecodeResult(b).Fence.Index<<stepBits | uint64(i)}
}

func resultOf(t *txn.Tx, j *job.Job, i uint32) []byte {
	doc, err := payload.ResultDoc(t, j, j.Ref(i))
	record.Must(err)
	return doc
}

// isTimeout reports whether the result of a signal step is a timeout. A signal's value cannot
// imitate the suffix, because the result of a signal ends with the field "at".
func isTimeout(doc []byte) bool { return bytes.HasSuffix(doc, []byte(`"timed_out":true}`)) }

// eachReceipt calls f for the stored receipts of a job.
func eachReceipt(t *txn.Tx, j *job.Job, f func(i uint32, r *receipt)) {
	for n := range j.Steps {
		if j.Plan.Steps[n].Step.Kind != dag.StepSignal {
			continue
		}
		t.Spend(txn.KeyCost)
		if b := t.Get(keyReceipt(j.Ref(uint32(n)))); b != nil {
			f(uint32(n), decodeReceipt(b))
		}
	}
}

func dropReceipts(t *txn.Tx, j *job.Job) {
	eachReceipt(t, j, func(i uint32, _ *receipt) { t.Del(keyReceipt(j.Ref(i))) })
}

// putBack returns a step's signal to its buffer. Buffer limits do not apply, because the sender was
// already told that the signal was accepted.
func putBack(t *txn.Tx, j *job.Job, i uint32, r *receipt) {
	if r.returned {
		return
	}
	r.returned = true
	l := &bufferedSignal{name: j.Plan.Steps[i].Step.Task, value: resultOf(t, j, i), rendered: true, request: noteReturned(t, j, r.request)}
	if r.subject != (record.KeyHash{}) {
		bufferForSubject(t, j.Namespace, r.subject, r.seq, l)
		t.SetPromptTimer(record.TimerSubjectSignals, record.TaskRef{Job: record.JobID(r.subject)})
		return
	}
	in := loadInbox(t, j)
	buffer(t, in, l.name, r.seq, l.encode())
	saveInbox(t, j, in)
}

// StepCleared puts back the signal of a step whose result a retry is about to delete.
func StepCleared(t *txn.Tx, j *job.Job, i uint32) {
	if j.Plan.Steps[i].Step.Kind != dag.StepSignal || !t.Since(meta.VersionSignalBuffers) {
		return
	}
	if r := receiptOf(t, j, i); r != nil {
		putBack(t, j, i, r)
		t.Del(keyReceipt(j.Ref(i)))
	}
}

// WaitJudged records whether the outcome of a race interrupts the work that the signal of step i
// started. It overrides what an earlier decision of the same race recorded.
func WaitJudged(t *txn.Tx, j *job.Job, i, race uint32, interrupted bool) {
	r := receiptOf(t, j, i)
	switch {
	case r == nil:
	case interrupted && r.lostRace == 0:
		r.lostRace = race + 1
		saveReceipt(t, j, i, r)
	case !interrupted && r.lostRace == race+1:
		r.lostRace = 0
		saveReceipt(t, j, i, r)
	}
}

// putBackInterrupted puts back the signals whose work a race interrupted, after a run has
// succeeded. It reports whether the run has permanently consumed any other signal.
func putBackInterrupted(t *txn.Tx, j *job.Job) (consumed bool) {
	eachReceipt(t, j, func(i uint32, r *receipt) {
		if r.lostRace == 0 {
			consumed = true
			return
		}
		putBack(t, j, i, r)
		saveReceipt(t, j, i, r) // keep the receipt: a parent may retry a child that has succeeded
	})
	return consumed
}

// RunEnded is called before a job continues as new. It reports whether the run consumed a signal.
func RunEnded(t *txn.Tx, j *job.Job) (consumed bool) {
	if !j.Plan.Graph.Listens() {
		return false
	}
	consumed = putBackInterrupted(t, j)
	abandonConsumed(t, j)
	dropReceipts(t, j)
	return consumed
}
