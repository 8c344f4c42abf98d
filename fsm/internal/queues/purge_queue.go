package queues

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

const (
	// purgeKeysMax and purgeStepsMax limit one entry's share of a purge: the queued tasks that it
	// scans, and the total steps of their jobs.
	purgeKeysMax  = 500
	purgeStepsMax = 20_000
)

// PurgeQueue cancels the jobs that are only waiting in a queue, for Client.PurgeQueue: those with
// no running task and no runnable task in another queue. It leaves alone the jobs that are queued
// after the command. The purge starts in this entry and continues in the following ones. Repeating
// the command extends it to the jobs that were queued in the meantime.
//
// Refusals: NOT_FOUND.
func PurgeQueue(t *txn.Tx, c *fsmpb.PurgeQueue) txn.Answer {
	q, r := knownQueue(t, c.Namespace, c.Queue)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	k := t.Control(q)
	if k.PurgeSeq == 0 {
		k.Purged = 0
	} else {
		t.ClearTimer(k.PurgeDue, record.TimerPurgeQueue, purgeTimer(q))
	}
	k.PurgeSeq, k.PurgeCursor = t.LastSeq(), nil
	continuePurge(t, q)
	return txn.Answer{}
}

func purgeTimer(q *dispatch.Queue) record.TaskRef { return record.TaskRef{Step: q.ID} }

// FirePurgeQueue handles the timer that continues a purge.
func FirePurgeQueue(t *txn.Tx, q *dispatch.Queue) { continuePurge(t, q) }

// continuePurge does one entry's share of a purge, and schedules the rest.
func continuePurge(t *txn.Tx, q *dispatch.Queue) {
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
		more = work > purgeStepsMax || (n > 0 && t.Spent())
		if more {
			page = page[:n]
			break
		}
		k.PurgeCursor = w.key
		if j := t.Job(w.ref.Job); j != nil && !j.State.Ended() {
			work += len(j.Steps)
			purgeWaiting(t, q, j, w.ref)
		}
	}
	k.PurgeDue = 0
	if len(page) < purgeKeysMax && work <= purgeStepsMax && !more {
		k.PurgeSeq, k.PurgeCursor = 0, nil
	} else {
		k.PurgeDue = t.Now + 1
		t.SetTimer(k.PurgeDue, record.TimerPurgeQueue, purgeTimer(q))
	}
	t.SaveControl(q)
}

// purgeWaiting cancels a job if its task ref was queued before the purge started, and the job is
// doing nothing but waiting in q.
func purgeWaiting(t *txn.Tx, q *dispatch.Queue, j *job.Job, ref record.TaskRef) {
	seq := j.Steps[ref.Step].Seq
	if g := t.GroupOf(j, ref); g != nil {
		seq = g.Seq
	}
	if seq > q.Control.PurgeSeq || !onlyWaits(t, j, q) || exemptFromPurge(t, j) {
		return
	}
	j.Reason = job.CausePurged
	workflow.CancelUnfinished(t, j, job.CausePurged)
	workflow.End(t, j, record.JobCanceled)
	q.Control.Purged++
}

// onlyWaits reports whether a job has no running task and no runnable task outside q.
func onlyWaits(t *txn.Tx, j *job.Job, q *dispatch.Queue) bool {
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
		runnable := g.Waiting() > 0 || g.Live > g.Retry
		if g.Held > 0 || (sp.Queue != q.ID && runnable) {
			return false
		}
	}
	return true
}

// exemptFromPurge reports whether a purge skips a job although none of its own tasks is running.
// That is the case if it compensates another job, or if one of its steps waits for a child job, a
// delay or a retry.
func exemptFromPurge(t *txn.Tx, j *job.Job) bool {
	if !t.Since(meta.VersionQueueRules) {
		return false
	}
	for i := range j.Steps {
		state := j.Steps[i].State
		s := j.Plan.Steps[i].Step
		mayAwaitChild := state == record.TaskWaiting && (s.Child() || s.Function())
		if state == record.TaskRetry || state == record.TaskScheduled || mayAwaitChild {
			return true
		}
		if g := t.GroupOf(j, j.Ref(uint32(i))); g != nil && g.Retry > 0 {
			return true
		}
	}
	return len(j.Opts.UndoOf) > 0
}
