package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// This file implements signals as they were before VersionSignalBuffers. Old logs are replayed with
// it, so its behavior must not change.

// toJobV4 delivers a signal to the step of a job that waits for it, or buffers it for a later step.
func toJobV4(t *txn.Tx, j *job.Job, l *bufferedSignal, key string, dedup record.KeyHash) txn.Answer {
	if j.State.Ended() {
		return txn.Reject(refusal.CodeConflict, "job %s has ended as %s: it takes no signals any more", j.ID, j.State)
	}
	i, waits, r := receiver(t, j, l.name)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if waits {
		remember(t, key, dedup)
		endWait(t, j, i, l.doc())
		return txn.Answer{Job: j.ID, State: j.State}
	}
	buffered := 0
	low := record.KeyData(j.ID, record.PartSignal)
	t.Ascend(low, record.PrefixEnd(low), bufferMax, func(_, _ []byte) { buffered++ })
	t.Spend(txn.KeyCost * buffered)
	if buffered >= bufferMax {
		return txn.Reject(refusal.CodeTooLarge,
			"job %s has %d signals that no step has taken: let it come to the steps that wait for them", j.ID, buffered)
	}
	remember(t, key, dedup)
	t.Set(keyInboxV4(j.ID, t.NextSeq()), l.encode())
	return txn.Answer{Job: j.ID, State: j.State}
}

// toSubjectV4 delivers a signal to the step that has waited longest for its subject, or buffers it.
func toSubjectV4(t *txn.Tx, c *fsmpb.SendSignal, l *bufferedSignal) txn.Answer {
	dedup := dedupHash(c.Namespace, c.Name, c.Subject, c.Key)
	if c.Key != "" && t.Get(keyDedup(dedup)) != nil {
		return txn.Answer{Existing: true}
	}
	h := subjectOf(c.Namespace, c.Name, c.Subject)
	var waits []record.TaskRef
	prefix := prefixWaits(h)
	t.Ascend(prefix, record.PrefixEnd(prefix), 1, func(_, v []byte) {
		ref, _ := record.ParseRef(bytes.Clone(v))
		waits = append(waits, ref)
	})
	if len(waits) > 0 {
		remember(t, c.Key, dedup)
		j := t.Job(waits[0].Job)
		endWait(t, j, waits[0].Step, l.doc())
		return txn.Answer{Job: j.ID, State: j.State}
	}
	buffered := 0
	prefix = prefixSubjectSignals(h)
	t.Ascend(prefix, record.PrefixEnd(prefix), bufferMax, func(_, _ []byte) { buffered++ })
	t.Spend(txn.KeyCost * buffered)
	a := decodeUsage(t.Get(keyUsage()))
	if buffered >= bufferMax || a.n >= subjectSignalsMax || a.bytes >= subjectBytesMax {
		return txn.Reject(refusal.CodeTooLarge,
			"nobody waits for the signal %s about %q, and %d such signals are kept, %d in all: start the jobs that take them",
			c.Name, c.Subject, buffered, a.n)
	}
	remember(t, c.Key, dedup)
	l.until = t.Now + keptMS
	b, seq := l.encode(), t.NextSeq()
	t.Set(keySubjectSignal(h, seq), b)
	addUsage(t, +1, len(b))
	t.SetTimer(l.until, record.TimerBufferedSignal, record.TaskRef{Job: record.JobID(h), Shard: seq})
	return txn.Answer{}
}

// stepWaitsV4 gives a step that starts to wait its oldest buffered signal. If there is none, it
// registers the step under its subject.
func stepWaitsV4(t *txn.Tx, j *job.Job, i uint32) {
	name := j.Plan.Steps[i].Step.Task
	low := record.KeyData(j.ID, record.PartSignal)
	var found []byte
	var taken *bufferedSignal
	t.Ascend(low, record.PrefixEnd(low), bufferMax, func(k, v []byte) {
		if taken == nil {
			if l := decodeSignal(bytes.Clone(v)); l.name == name {
				found, taken = bytes.Clone(k), l
			}
		}
	})
	if taken != nil {
		t.Del(found)
		workflow.CompleteWait(t, j, i, taken.doc())
		return
	}
	subject := subjectText(t, j, i)
	if subject == "" {
		return
	}
	h := subjectOf(j.Namespace, name, subject)
	prefix := prefixSubjectSignals(h)
	size := 0
	t.Ascend(prefix, record.PrefixEnd(prefix), 1, func(k, v []byte) {
		found = bytes.Clone(k)
		taken = decodeSignal(bytes.Clone(v))
		size = len(v)
	})
	if taken != nil {
		t.ClearTimer(taken.until, record.TimerBufferedSignal, record.TaskRef{Job: record.JobID(h), Shard: seqOf(found)})
		t.Del(found)
		addUsage(t, -1, size)
		workflow.CompleteWait(t, j, i, taken.doc())
		return
	}
	t.Set(keyWaits(h, j.Steps[i].Seq), record.AppendRef(nil, j.Ref(i)))
}
