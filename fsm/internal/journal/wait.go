package journal

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Timers and signals finish only while the function waits for them. A signal that loses a race
// therefore stays in the inbox, and a function needs one stored timer however many it has started.

// awaitsRoom reports whether a write's list of awaited entries stands for the end of any call.
func awaitsRoom(await []uint64) bool { return len(await) == 1 && await[0] == 0 }

// suspend makes a function whose lease has ended wait for the given entries.
func (f function) suspend(await []uint64) {
	h, tk := f.header(), f.task()
	if h.AwaitsRoom = awaitsRoom(await); h.AwaitsRoom {
		await = nil
	}
	h.Awaited = await
	f.save(h)
	tk.SetState(f.ref, record.TaskWaiting)
	tk.Seq = f.t.NextSeq()
	f.advance(h)
}

// Advance lets a suspended function continue if it can: a signal has arrived, or its job was
// resumed. It also does the function's deferred work. It reports whether ref is a function's step.
func Advance(t *txn.Tx, ref record.TaskRef) bool {
	j := t.Job(ref.Job)
	if j == nil || int(ref.Step) >= len(j.Steps) || !j.Plan.Steps[ref.Step].Step.Function() {
		return false
	}
	f := function{t, j, j.Ref(ref.Step)}
	h := f.header()
	if h.Leftover > 0 {
		f.continueCut(h)
	}
	if len(h.Queued) > 0 {
		f.startQueued()
		h = f.header()
	}
	f.advance(h)
	return true
}

// FireDue handles the timer of a waiting step, and reports whether that is a function.
func FireDue(t *txn.Tx, ref record.TaskRef) bool {
	j := t.Job(ref.Job)
	if !j.Plan.Steps[ref.Step].Step.Function() {
		return false
	}
	workflow.WaitTimedOut(t, j, ref.Step)
	return Advance(t, ref)
}

// advance finishes the awaited entries that can finish. It requeues the function if none is left,
// and otherwise sets its timer. The argument is the current header.
func (f function) advance(h *job.Journal) {
	tk := f.task()
	if tk.State != record.TaskWaiting || tk.Seq == 0 || h.Stopped {
		return
	}
	// Nothing is decided while the job is paused, except a reply, which the cluster keeps only for a day.
	if f.j.State == record.JobPaused {
		if e := f.soleAwaited(h); e != nil && e.Kind == job.EntryReply {
			f.takeReply(h, h.Awaited[0], e)
		}
		return
	}
	// The end of a running call comes back here, and nothing else can end the wait before that.
	waits, due := h.LacksRoom() || slices.ContainsFunc(h.Awaited, h.Runs), int64(0)
	if waits {
		return
	}
	for _, n := range h.Awaited {
		if finished, at := f.tryFinish(h, n); !finished {
			waits, due = true, meta.Earliest(due, at)
		}
	}
	if waits {
		at := f.offerUnexpected(h)
		waits, due = at == 0 || at > f.t.Now, meta.Earliest(due, at)
	}
	if waits && due == tk.Due {
		return
	}
	lease.ClearWaitTimeout(f.t, f.ref, tk)
	f.j.Touch(f.ref.Step)
	if !waits {
		if f.j.Steps[f.ref.Step].Place.Exists() && !f.resumedByCalls(h) {
			f.j.SetPlace(f.ref.Step, job.Place{})
		}
		tk.Seq = 0
		lease.MakePending(f.t, f.j, f.ref, tk)
	} else if due > 0 {
		tk.Due = due
		f.t.SetTimer(due, record.TimerSignalTimeout, f.ref)
	}
}

// resumedByCalls reports whether calls alone have ended a function's wait. After anything else, the
// function loses its place in the queue.
func (f function) resumedByCalls(h *job.Journal) bool {
	for _, n := range h.Awaited {
		e := f.entry(n)
		decided := e.Kind == job.EntryFirst && e.Finished() && len(e.Cases) == 1
		if decided && e.Cases[0].Signal == "" {
			e = f.entry(e.Cases[0].Entry)
		}
		if e.Kind != job.EntryCall {
			return false
		}
	}
	return true
}

// tryFinish finishes entry n if its outcome is known. Otherwise it returns the time at which it
// will be, or 0. Precondition: the entry is not a running call.
func (f function) tryFinish(h *job.Journal, n uint64) (finished bool, due int64) {
	e := f.entry(n)
	switch {
	case e.Finished():
		return true, 0
	case e.Kind == job.EntryFirst:
		return f.decide(h, n, e)
	case e.Kind == job.EntrySignal && signals.Oldest(f.t, f.j, e.Name) != 0:
		f.receive(h, n, e, e.Name)
	case e.Kind == job.EntryReply && f.takeReply(h, n, e):
	case e.DueMS == 0 || e.DueMS > f.t.Now:
		return false, e.DueMS
	case e.Kind == job.EntryQuestion:
		f.expireQuestion(h, n, e)
	case e.Kind == job.EntrySignal:
		f.finish(h, n, e, job.Value{}, &fsmpb.Error{
			Type: job.ErrorWaitTimeout, Message: fmt.Sprintf("no signal %s arrived within %v", e.Name, workflow.Millis(e.DueMS-e.StartedMS)),
		})
	case e.Kind == job.EntryReply:
		f.finish(h, n, e, job.Value{}, &fsmpb.Error{
			Type: job.ErrorWaitTimeout, Message: fmt.Sprintf("no reply arrived within %v", workflow.Millis(e.DueMS-e.StartedMS)),
		})
	default:
		f.finish(h, n, e, job.Value{}, nil)
	}
	f.waitEnded(e, nil)
	f.save(h)
	return true, 0
}

// receive finishes an entry with the oldest signal of a name. Precondition: there is one.
func (f function) receive(h *job.Journal, n uint64, e *job.Entry, name string) {
	doc := signals.TakeFor(f.t, f.j, name, e)
	f.finish(h, n, e, job.Value{Inline: doc}, nil)
}

// decide is tryFinish for an entry of the kind job.EntryFirst. The winner is the case that happened
// first, even if several have happened before the function began to wait.
func (f function) decide(h *job.Journal, n uint64, e *job.Entry) (finished bool, due int64) {
	winner, earliest := -1, uint64(0)
	questionWins := false
	for i, c := range e.Cases {
		var seq uint64
		isQuestion := false
		switch {
		case c.Signal != "":
			seq = signals.Oldest(f.t, f.j, c.Signal)
		case h.Runs(c.Entry):
		default:
			other := f.entry(c.Entry)
			isQuestion = other.Kind == job.EntryQuestion
			switch {
			case other.Kind == job.EntryCall, isQuestion && other.Finished():
				seq = other.Seq
			case other.DueMS <= f.t.Now:
				seq = meta.SeqAt(other.DueMS)
			default:
				due = meta.Earliest(due, other.DueMS)
			}
		}
		if seq != 0 && (winner < 0 || seq < earliest) {
			winner, earliest = i, seq
			questionWins = isQuestion
		}
	}
	if winner < 0 {
		return false, due
	}
	cases := e.Cases
	won := cases[winner]
	e.Winner, e.Cases = uint64(winner), slices.Clone(e.Cases[winner:winner+1])
	switch {
	case won.Signal != "":
		f.receive(h, n, e, won.Signal)
	case questionWins:
		failure := f.takeOutcome(h, won.Entry, n)
		f.finish(h, n, e, job.Value{}, failure)
	default:
		f.finish(h, n, e, job.Value{}, nil)
		f.tryFinish(h, won.Entry) // a timer
	}
	f.waitEnded(e, cases)
	f.save(h)
	return true, 0
}

// soleAwaited returns the unfinished entry that a suspended function waits for. It returns nil if
// there are several, and before meta.VersionHolds.
func (f function) soleAwaited(h *job.Journal) *job.Entry {
	if len(h.Awaited) == 1 && f.t.Since(meta.VersionHolds) {
		if e := f.entry(h.Awaited[0]); !e.Finished() {
			return e
		}
	}
	return nil
}

// addCases lets an undecided entry wait for what newer code waits for. The old cases keep their
// positions, by which older workers know them. A retry could remove an entry that comes after n, so
// that cannot be a case.
func (f function) addCases(h *job.Journal, n uint64, cases []job.Case) {
	e := f.entry(n)
	if !f.mayGainCases(h, e) || e.Finished() {
		return
	}
	if e.Kind == job.EntrySignal {
		e.Kind = job.EntryFirst
		e.Cases = []job.Case{{Signal: e.Name}}
		h.ID = f.t.Index // a worker that has the function in memory would take any winner for that signal
		f.save(h)
	}
	for _, c := range cases {
		if c.Entry < n && len(e.Cases) < job.MaxAwaited && !slices.Contains(e.Cases, c) {
			e.Cases = append(e.Cases, c)
		}
	}
	f.put(n, e)
}

// mayGainCases reports whether newer code can make an entry wait for more things. A strict function's wait
// for one signal, without a timeout, is like a First with one case.
func (f function) mayGainCases(h *job.Journal, e *job.Entry) bool {
	if e.Kind == job.EntrySignal {
		return h.Strict && e.DueMS == 0 && f.t.Since(meta.VersionSignalBatches)
	}
	return e.Kind == job.EntryFirst
}

// takeReply finishes an entry of the kind job.EntryReply, and reports whether its request has an
// outcome.
func (f function) takeReply(h *job.Journal, n uint64, e *job.Entry) bool {
	q := signals.AwaitRequest(f.t, f.j, f.ref, e.Request)
	if q != nil && e.Child != q.Job {
		e.Child = q.Job
		f.put(n, e)
	}
	var reply job.Value
	var failure *fsmpb.Error
	switch {
	case q == nil:
		failure = &fsmpb.Error{Type: "fanfold.ReplyExpired", Message: "the outcome of the request is no longer stored"}
	case q.State == signals.RequestPending:
		return false
	case q.State == signals.RequestReplied:
		reply.Inline = q.Value
	case q.State == signals.RequestRejected:
		failure = &fsmpb.Error{Type: q.ErrorType, Message: q.Reason, Details: string(q.Value)}
	case q.State == signals.RequestDropped:
		failure = &fsmpb.Error{Type: "fanfold.RequestDropped", Message: q.Reason}
	default:
		failure = &fsmpb.Error{Type: "fanfold.NoReply", Message: q.Reason}
	}
	f.finish(h, n, e, reply, failure)
	f.save(h)
	return true
}
