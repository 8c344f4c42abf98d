package signals

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Every signal goes through a buffer, and one rule empties the buffers: the oldest signal that a
// listening step can receive is delivered first. A step that starts to wait does not take a signal
// at once, because the other cases of its select start in the same operation and may have older
// signals.

// listens reports whether a step is waiting for a signal and can receive one now.
func listens(j *job.Job, i uint32) bool {
	return j.Steps[i].State == record.TaskWaiting && j.Plan.Steps[i].Step.Kind == dag.StepSignal &&
		!j.GuardClosed(j.Plan.Graph, i)
}

// StepWaits registers a step that starts to wait for a signal, and schedules a delivery if one is
// buffered.
func StepWaits(t *txn.Tx, j *job.Job, i uint32) {
	if !t.Since(meta.VersionSignalBuffers) {
		stepWaitsV4(t, j, i)
		return
	}
	if j.GuardClosed(j.Plan.Graph, i) {
		return
	}
	buffered := loadInbox(t, j).find(j.Plan.Steps[i].Step.Task) != nil
	if h, ok := subjectOfStep(t, j, i); ok {
		x := loadSubject(t, h)
		push(t, &x.waits, prefixWaits(h), j.Steps[i].Seq, record.AppendRef(nil, j.Ref(i)))
		saveSubject(t, h, x)
		buffered = buffered || x.signals.count > 0
	}
	if buffered {
		t.SetPromptTimer(record.TimerJobSignals, record.TaskRef{Job: j.ID})
	}
}

// WaitOver unregisters a step that stops waiting for a signal.
func WaitOver(t *txn.Tx, j *job.Job, i uint32) {
	WaitEnded(t, j, WaitEnd{Names: []string{j.Plan.Steps[i].Step.Task}})
	if t.Since(meta.VersionSignalBuffers) {
		unlisten(t, j, i)
	} else if h, ok := subjectOfStep(t, j, i); ok {
		t.Del(keyWaits(h, j.Steps[i].Seq))
	}
}

// FireSignals delivers a job's buffered signals.
func FireSignals(t *txn.Tx, id record.JobID) {
	if j := t.Job(id); j != nil && j.Plan.Graph.Listens() {
		deliverBuffered(t, j)
	}
}

// deliverBuffered delivers signals until no listening step has one, or the budget is spent.
func deliverBuffered(t *txn.Tx, j *job.Job) {
	wakeFunctions(t, j)
	for deliverOldest(t, j, false) {
		if t.Spent() {
			t.SetTimerSoon(record.TimerJobSignals, record.TaskRef{Job: j.ID})
			return
		}
	}
}

// match pairs a listening step with the oldest signal that it can receive.
type match struct {
	step    uint32
	seq     uint64
	subject record.KeyHash // zero if the signal is in the job's inbox
}

// oldestMatch finds the next delivery. If several steps can receive the signal, the one that has
// waited longest gets it.
func oldestMatch(t *txn.Tx, j *job.Job, in *inbox) (best match, ok bool) {
	consider := func(m match) {
		older := !ok || m.seq < best.seq || (m.seq == best.seq && j.Steps[m.step].Seq < j.Steps[best.step].Seq)
		if older && listens(j, m.step) {
			best, ok = m, true
		}
	}
	t.Spend(len(j.Steps) / 64)
	for n := range j.Steps {
		s, i := j.Plan.Steps[n].Step, uint32(n)
		if j.Steps[n].State != record.TaskWaiting || s.Kind != dag.StepSignal {
			continue
		}
		if q := in.find(s.Task); q != nil {
			consider(match{step: i, seq: q.first})
		}
		if h, has := subjectOfStep(t, j, i); has {
			if q := loadSubject(t, h).signals; q.count > 0 {
				consider(match{i, q.first, h})
			}
		}
	}
	return best, ok
}

// rivalDeferred reports whether a signal step in a race is ready to start, but was deferred to the
// next entry because the budget was spent. The oldest signal may be for that step.
func rivalDeferred(j *job.Job) bool {
	for n := range j.Steps {
		s, step := &j.Steps[n], j.Plan.Steps[n].Step
		unstarted := s.State == record.TaskBlocked || (s.State == record.TaskScheduled && s.Due == 0)
		if unstarted && s.Waiting == 0 && step.Kind == dag.StepSignal && j.Plan.Graph.RaceOf(dag.StepID(n)) != dag.NoStep {
			return true
		}
	}
	return false
}

// deliverOldest delivers one signal to a job and reports whether it did. Unless urgent is set, it
// postpones the delivery while rivalDeferred holds.
func deliverOldest(t *txn.Tx, j *job.Job, urgent bool) bool {
	if j.State.Ended() {
		return false
	}
	in := loadInbox(t, j)
	m, ok := oldestMatch(t, j, in)
	if !ok {
		return false
	}
	if !urgent && j.Plan.Graph.Races() && rivalDeferred(j) {
		t.SetTimerSoon(record.TimerJobSignals, record.TaskRef{Job: j.ID})
		return false
	}
	var l *bufferedSignal
	if m.subject == (record.KeyHash{}) {
		l = take(t, j, in, in.find(j.Plan.Steps[m.step].Step.Task))
	} else {
		_, l = popForSubject(t, m.subject)
		noteConsumed(t, j, l)
	}
	saveReceipt(t, j, m.step, &receipt{seq: m.seq, subject: m.subject, request: l.request})
	WaitEnded(t, j, endBySignal(j, m.step, m.seq))
	endWait(t, j, m.step, l.doc())
	return true
}

// endWait completes a waiting step with the result doc.
func endWait(t *txn.Tx, j *job.Job, i uint32, doc []byte) {
	WaitOver(t, j, i)
	workflow.CompleteWait(t, j, i, doc)
}

// FireLate handles the timeout of a signal wait. Invariant: the timer exists only while the step
// waits.
func FireLate(t *txn.Tx, ref record.TaskRef) {
	j, i := t.Job(ref.Job), ref.Step
	sp := &j.Plan.Steps[i]
	workflow.WaitTimedOut(t, j, i)
	if workflow.DeferWaitTimeout(t, j, i) {
		return
	}
	if t.Since(meta.VersionSignalBuffers) {
		// A signal that arrived in time may still be buffered because earlier entries ran out of
		// budget.
		for listens(j, i) && deliverOldest(t, j, true) {
		}
		if !listens(j, i) {
			return
		}
	}
	if sp.Opts.LateFails {
		WaitOver(t, j, i)
		within := time.Duration(sp.Opts.WithinMS) * time.Millisecond
		message := fmt.Sprintf("no signal %s came within %v", sp.Step.Task, within)
		workflow.FailWait(t, j, i, &fsmpb.Error{Type: "fanfold.SignalTimeout", Message: message})
		return
	}
	r := received{TimedOut: true}
	endWait(t, j, i, r.doc(t.Wall))
}
