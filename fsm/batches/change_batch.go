package batches

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// SweepMax bounds the jobs of a batch that one entry cancels.
	SweepMax = 100
	// ForgetMax bounds the members of a batch that one entry removes.
	ForgetMax = 1000
)

// lookupBatch finds the batch that a command names.
func (t Tx) lookupBatch(raw []byte) *batch {
	if id, ok := record.JobIDOf(raw); ok {
		return t.batch(id)
	}
	return nil
}

func unknownBatch(raw []byte) kernel.Answer {
	if id, ok := record.JobIDOf(raw); ok {
		return kernel.No(kernel.CodeNotFound, "there is no batch %s: it was never created, or its retention has expired", id)
	}
	return kernel.No(kernel.CodeInvalid, "a batch id has 16 bytes that are not all zero (a ULID)")
}

// CloseBatch says that no more jobs come from outside: the batch is decided when its last job has
// ended, at once if none lives. Its own jobs may still add some.
//
// Refusals: NOT_FOUND.
// Again, or on a batch that has ended: answers its state and changes nothing.
func (t Tx) CloseBatch(c *fsmpb.CloseBatch) kernel.Answer {
	b := t.lookupBatch(c.Batch)
	if b == nil {
		return unknownBatch(c.Batch)
	}
	if b.state == record.BatchOpen {
		b.state = record.BatchClosed
		t.decide(b)
	}
	return kernel.Answer{Job: b.id, Batch: b.state}
}

// ReopenBatch takes back CloseBatch, while a job of the batch lives.
//
// Refusals: NOT_FOUND, CONFLICT (it has ended, or is being canceled).
func (t Tx) ReopenBatch(c *fsmpb.ReopenBatch) kernel.Answer {
	b := t.lookupBatch(c.Batch)
	switch {
	case b == nil:
		return unknownBatch(c.Batch)
	case b.state.Ended() || b.ending != 0:
		return kernel.No(kernel.CodeConflict, "batch %s has ended or is being canceled: create a new one", b.id)
	}
	b.state = record.BatchOpen
	t.setBatch(b)
	return kernel.Answer{Job: b.id, Batch: b.state}
}

// CancelBatch cancels the living jobs of a batch, a piece in each entry. The batch has ended when all of
// them have: it is complete then, and has not succeeded.
//
// Refusals: NOT_FOUND.
// Again, or on a batch that has ended: answers its state and changes nothing.
func (t Tx) CancelBatch(c *fsmpb.CancelBatch) kernel.Answer {
	b := t.lookupBatch(c.Batch)
	if b == nil {
		return unknownBatch(c.Batch)
	}
	if !b.state.Ended() && b.ending == 0 {
		t.endBatch(b, record.BatchCanceled, kernel.Truncate(c.Reason, 1024))
		b = t.batch(b.id)
	}
	return kernel.Answer{Job: b.id, Batch: b.state}
}

// endBatch begins the end of a batch before its time.
func (t Tx) endBatch(b *batch, as record.BatchState, reason string) {
	b.state, b.ending, b.reason = record.BatchClosed, as, reason
	t.decide(b)
	t.sweepBatch(b.id)
}

// sweepBatch cancels the next living jobs of a batch that ends before its time.
func (t Tx) sweepBatch(id record.BatchID) {
	b := t.batch(id)
	if b.state.Ended() {
		return
	}
	low := append(keyMember(id, b.cursor), 0)
	var live []record.JobID
	t.Ascend(low, record.PrefixEnd(keyMembers(id)), 10*SweepMax, func(k, v []byte) {
		t.Spend(kernel.KeyCost)
		if len(live) < SweepMax {
			b.cursor = parseMember(k)
			if !decodeMember(v).Ended() {
				live = append(live, b.cursor)
			}
		}
	})
	reason := "batch " + id.String() + " was canceled: " + b.reason
	if b.ending == record.BatchExpired {
		reason = "batch " + id.String() + " has expired"
	}
	t.setBatch(b)
	for n, member := range live { // each end of a job changes the batch: see JobEnded
		if n > 0 && t.Spent() {
			b = t.batch(id)
			b.cursor = live[n-1]
			t.setBatch(b)
			return
		}
		if j := t.Job(member); j != nil && !j.State.Ended() {
			j.Reason = kernel.Truncate(reason, 1024)
			t.CancelLive(j, "JOB_CANCELED")
			t.End(j, record.JobCanceled)
		}
	}
}

// PurgeBatch removes a batch that has ended; its jobs stay. What is many goes a piece in each entry.
//
// Refusals: NOT_FOUND, NOT_ENDED.
func (t Tx) PurgeBatch(c *fsmpb.PurgeBatch) kernel.Answer {
	b := t.lookupBatch(c.Batch)
	switch {
	case b == nil:
		return unknownBatch(c.Batch)
	case !b.state.Ended():
		return kernel.No(kernel.CodeNotEnded, "batch %s is %s: cancel it before deleting it", b.id, b.state)
	}
	t.forgetBatch(b)
	return kernel.Answer{Job: b.id, Batch: b.state}
}

// forgetBatch removes the next members of a batch, and with the last of them the batch.
func (t Tx) forgetBatch(b *batch) {
	b.gone = true
	var keys [][]byte
	t.Head(keyMembers(b.id), ForgetMax, func(k, _ []byte) {
		keys = append(keys, append([]byte(nil), k...))
	})
	for _, k := range keys {
		t.Del(k)
		t.Spend(kernel.KeyCost)
	}
	if len(keys) == ForgetMax {
		t.setBatch(b)
		return
	}
	if b.due != 0 {
		t.ClearTimer(b.due, record.DutyBatch, record.TaskRef{Job: b.id})
	}
	t.Del(keyBatch(b.id))
	t.Del(keyBatchCallbacks(b.id))
}

// FireBatch does what a batch has to do by itself.
func (t Tx) FireBatch(id record.BatchID) {
	b := decodeBatch(id, t.MustGet(keyBatch(id)))
	b.due = 0
	if b.gone {
		t.forgetBatch(b)
		return
	}
	t.decide(b)
	switch {
	case b.state.Ended() && b.finishedMS+b.retainMS <= t.Now:
		t.forgetBatch(b)
	case b.state.Ended():
	case b.ending != 0:
		t.sweepBatch(id)
	case b.expiresMS != 0 && b.expiresMS <= t.Now:
		t.endBatch(b, record.BatchExpired, "")
	}
}
