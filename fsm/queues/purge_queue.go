package queues

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// purgeKeysMax and purgeStepsMax bound a piece of a purge: runnable keys that it looks at, and steps of the
	// jobs behind them.
	purgeKeysMax  = 500
	purgeStepsMax = 20_000
)

// PurgeQueue cancels the jobs that only wait in a queue: nothing of them runs, and whatever of them may run
// is in this queue. Others keep their tasks, and so do jobs that come after the command. The first piece is
// done in this entry, the rest in the ones that follow. Proposed for Client.PurgeQueue.
//
// Refusals: NOT_FOUND.
// Again: what has come since is purged too.
func (t Tx) PurgeQueue(c *fsmpb.PurgeQueue) kernel.Answer {
	q, r := t.knownQueue(c.Namespace, c.Queue)
	if r != nil {
		return kernel.Answer{Refusal: r}
	}
	k := t.Control(q)
	if k.PurgeSeq == 0 {
		k.Purged = 0
	} else {
		t.ClearTimer(k.PurgeDue, record.DutyPurgeQueue, purgeTimer(q))
	}
	k.PurgeSeq, k.PurgeCursor = t.LastSeq(), nil
	t.purgePiece(q)
	return kernel.Answer{}
}

func purgeTimer(q *kernel.Queue) record.TaskRef { return record.TaskRef{Step: q.ID} }

func (t Tx) FirePurgeQueue(q *kernel.Queue) { t.purgePiece(q) }

// purgePiece goes on with a purge from where it stopped.
func (t Tx) purgePiece(q *kernel.Queue) {
	k := q.Control
	prefix := record.BigEndian.AppendUint32([]byte{record.TagRunnable}, q.ID)
	low := prefix
	if k.PurgeCursor != nil {
		low = append(bytes.Clone(k.PurgeCursor), 0)
	}
	type waiting struct {
		key []byte
		ref record.TaskRef
	}
	var page []waiting
	t.Ascend(low, record.PrefixEnd(prefix), purgeKeysMax, func(key, v []byte) {
		ref, _ := record.ParseRef(v)
		page = append(page, waiting{bytes.Clone(key), ref})
	})
	work, more := 0, false
	for n, w := range page {
		if more = work > purgeStepsMax || n > 0 && t.Spent(); more {
			page = page[:n]
			break
		}
		k.PurgeCursor = w.key
		if j := t.Job(w.ref.Job); j != nil && !j.State.Ended() {
			work += len(j.Steps)
			t.purgeWaiting(q, j, w.ref)
		}
	}
	k.PurgeDue = 0
	if len(page) < purgeKeysMax && work <= purgeStepsMax && !more {
		k.PurgeSeq, k.PurgeCursor = 0, nil
	} else {
		k.PurgeDue = t.Now + 1
		t.SetTimer(k.PurgeDue, record.DutyPurgeQueue, purgeTimer(q))
	}
	t.SaveControl(q)
}

// purgeWaiting cancels a job of the queue if it waited when the purge was asked for, and only waits.
func (t Tx) purgeWaiting(q *kernel.Queue, j *kernel.Job, ref record.TaskRef) {
	seq := j.Steps[ref.Step].Seq
	if g := t.GroupOf(j, ref); g != nil {
		seq = g.Seq
	}
	if seq > q.Control.PurgeSeq || !t.onlyWaits(j, q) || t.spared(j) {
		return
	}
	j.Reason = kernel.CausePurged
	t.CancelLive(j, kernel.CausePurged)
	t.End(j, record.JobCanceled)
	q.Control.Purged++
}

// onlyWaits reports that nothing of a job runs, and that nothing of it waits in another queue.
func (t Tx) onlyWaits(j *kernel.Job, q *kernel.Queue) bool {
	t.CountSteps(len(j.Steps))
	for i := range j.Steps {
		s, sp := &j.Steps[i], &j.Plan.Steps[i]
		if s.State != record.TaskPending && s.State != record.TaskStarted {
			continue
		}
		if sp.Plain() {
			if s.State == record.TaskStarted || sp.Queue != q.ID {
				return false
			}
			continue
		}
		g := t.Group(j, uint32(i))
		if g == nil {
			continue
		}
		if g.Held > 0 || sp.Queue != q.ID && (g.Waiting() > 0 || g.Live > g.Retry) {
			return false
		}
	}
	return true
}

// spared reports whether a purge skips a job although none of its own tasks runs: it compensates
// another job, or a step of it waits for a child job, a delay or a retry.
func (t Tx) spared(j *kernel.Job) bool {
	if !t.Since(kernel.VersionQueueRules) {
		return false
	}
	for i := range j.Steps {
		state := j.Steps[i].State
		if state == record.TaskRetry || state == record.TaskScheduled || state == record.TaskWaiting && j.Plan.Steps[i].Step.Child() {
			return true
		}
		if g := t.GroupOf(j, j.Ref(uint32(i))); g != nil && g.Retry > 0 {
			return true
		}
	}
	return len(j.Opts.UndoOf) > 0
}
