package journal

import (
	"math"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// continueAsNew replaces the journal of a function whose lease has ended by one entry with the next
// input, and requeues the function. What the run has done is final.
func (f function) continueAsNew(input job.Value) {
	f.stop()
	h := f.header()
	f.dropCarried(h)
	f.t.RemoveUsage(f.j)
	f.truncate(h, 0, false)
	f.t.AddUsage(f.j)
	signals.FunctionContinued(f.t, f.j)
	stream.RunEnded(f.t, f.j)
	*h = job.Journal{ID: f.t.Index, Run: h.Run + 1, Strict: h.Strict}
	f.append(h, &job.Entry{Kind: job.EntryInput, Name: "input", Occurrence: 1, StartedMS: f.t.Now, FinishedMS: f.t.Now, Value: input})
	f.save(h)
	f.j.Steps[f.ref.Step].V12Rules = f.t.GetsV12Rules(f.j, f.ref.Step) // the new run has other keys anyway
	tk := f.task()
	tk.Attempts, tk.Crashes = 0, 0
	payload.DropCheckpoints(f.t, f.ref, tk)
	lease.MakePending(f.t, f.j, f.ref, tk)
}

// truncate removes the entries after the first keep, and reports whether they have consumed a
// signal. With putBack, those signals return to the job's inbox, which can take several log entries.
// The caller saves the header. Precondition: the job is not counted in its queue's usage.
func (f function) truncate(h *job.Journal, keep uint64, putBack bool) (consumed bool) {
	if !putBack { // the leftover of a retry has signals to return
		f.deleteLeftover(h, true, math.MaxInt)
		f.dropReceipts(h)
	}
	if keep < h.Count {
		h.Count, h.Leftover = keep, h.Leftover+h.Count-keep
	}
	removed := func(n uint64) bool { return n > keep }
	h.Running, h.Queued, h.Awaited = slices.DeleteFunc(h.Running, removed), slices.DeleteFunc(h.Queued, removed), nil
	h.Gaps = slices.DeleteFunc(h.Gaps, removed)
	h.Committed = min(h.Committed, keep)
	if f.t.Since(meta.VersionCommit) {
		f.rearmCompensations(h)
	}
	if putBack && f.t.Since(meta.VersionAccounts) && f.soleReceiver() {
		return f.deleteLeftover(h, true, cutBudget())
	}
	return f.deleteLeftover(h, putBack, math.MaxInt)
}

// cutBudget is the part of an entry's budget that one cut may use. It moves about 8 MB of signals.
func cutBudget() int { return max(1, txn.EntryBudget/4) }

// soleReceiver reports whether no other step of the job takes signals. Only then may a cut return
// the consumed signals to the inbox over several log entries. The function itself cannot write
// until all have returned, but another step would receive them out of order.
func (f function) soleReceiver() bool {
	g := f.j.Plan.Graph
	return len(g.FunctionSteps()) == 1 && !slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Kind == dag.StepSignal })
}

// deleteLeftover deletes the entries that truncate has cut off, from the last, until it has spent
// the budget. A timer then continues.
func (f function) deleteLeftover(h *job.Journal, putBack bool, budget int) (consumed bool) {
	f.j.Dirty = true
	for before := f.t.Cost; h.Leftover > 0; h.Leftover-- {
		if f.t.Cost-before >= budget {
			f.t.SetTimerSoon(record.TimerChildJobs, f.ref)
			break
		}
		n := h.Count + h.Leftover
		e := f.entry(n)
		consumed = consumed || e.Signal() != ""
		if name := e.Signal(); name != "" && putBack {
			signals.PutBackFrom(f.t, f.j, name, e)
		}
		if e.Kind == job.EntryCall {
			if e.Err != nil || !e.Finished() {
				children.Dismiss(f.t, f.link(n))
			}
			f.t.Del(record.KeyChild(f.link(n)))
			if f.j.StableIDs {
				h.CutCalls++
			}
		}
		if c := e.Queued; c != nil {
			f.dropBlob(c.Input)
			h.QueuedBytes -= c.Size()
			f.j.Bytes -= c.Size()
		}
		f.dropOutcome(h, e)
		h.Bytes -= e.Size()
		f.j.Bytes -= e.Size()
		f.t.Del(job.KeyEntry(f.ref, n))
	}
	return consumed
}

func (f function) continueCut(h *job.Journal) {
	f.t.RemoveUsage(f.j)
	f.deleteLeftover(h, true, cutBudget())
	f.t.AddUsage(f.j)
	f.save(h)
}

func (f function) dropBlob(v job.Value) {
	if b := v.Blob; b != nil {
		payload.DropBlob(f.t, b.ID)
		f.t.Del(record.KeyOwned(f.j.ID, b.ID))
		f.j.Blobs, f.j.Dirty = f.j.Blobs-1, true
	}
}

// dropOutcome makes an entry unfinished. The caller stores or deletes it. The precondition of
// truncate applies.
func (f function) dropOutcome(h *job.Journal, e *job.Entry) {
	if e.Undoable && e.Finished() {
		h.Undoable--
	}
	f.dropBlob(e.Value)
	before := e.Size()
	e.Value, e.Err, e.FinishedMS, e.Seq = job.Value{}, nil, 0, 0
	h.Bytes -= before - e.Size()
	f.j.Bytes -= before - e.Size()
}

// RunEnded deletes the journals of a job whose graph continues as new. It reports whether a
// function has consumed a signal.
func RunEnded(t *txn.Tx, j *job.Job) (consumed bool) {
	each(t, j, func(f function) {
		f.dropCarried(f.header())
		consumed = f.truncate(f.header(), 0, false) || consumed
		t.Del(job.KeyJournal(f.ref))
	})
	return consumed
}

// Rerun prepares the journal of step i for a retry of its job. It removes what was compensated, with
// all later entries, and forgets the failures that the function has not gone on from, so that they
// are tried again. Its next write retries the calls among them.
func Rerun(t *txn.Tx, j *job.Job, i uint32, action dag.RerunAction) {
	f := function{t, j, j.Ref(i)}
	h := f.header()
	if h.ID == 0 {
		return
	}
	if action == dag.RerunReset {
		f.dropReceipts(h)
		if f.truncate(h, 0, true); h.Leftover > 0 {
			f.save(&job.Journal{Leftover: h.Leftover, Bytes: h.Bytes, QueuedBytes: h.QueuedBytes, Undoable: h.Undoable})
		} else {
			t.Del(job.KeyJournal(f.ref))
		}
		return
	}
	h.Begun = f.begunAfterRetry(h)
	if action == dag.RerunRepeat {
		f.dropReceipts(h) // a compensation may have been registered ahead for one of them
		h.Begun = nil     // what follows the cut runs under new keys
		h.KeysReused = false
		f.truncate(h, f.uncompensated(h), true)
	}
	if h.Count > 0 && f.entry(h.Count).RetriedIfLast() {
		f.truncate(h, h.Count-1, true)
	}
	f.reopen(h)
}

// reopen saves a journal that a retry has cut.
func (f function) reopen(h *job.Journal) {
	for n := uint64(1); n <= h.Count; n++ {
		f.reopenIfUnhandled(h, n)
	}
	slices.Sort(h.Running)
	h.Returned = nil
	h.Reverted = false
	h.ID, h.Awaited, h.AwaitsRoom, h.Stopped, h.Failing = f.t.Index, nil, false, len(h.Running) > 0, nil
	f.save(h)
}

// uncompensated returns how many entries come before the first one whose effect was compensated.
func (f function) uncompensated(h *job.Journal) (keep uint64) {
	return h.Uncompensated(f.entry, func(n uint64) bool {
		c := workflow.Child(f.t, f.link(n))
		return c == nil || workflow.Compensated(f.t, c)
	})
}

// reopenIfUnhandled makes entry n a running call again if it has failed and no remaining entry
// depends on that. A question may be withdrawn instead.
func (f function) reopenIfUnhandled(h *job.Journal, n uint64) {
	e := f.entry(n)
	f.withdrawAfterCut(h, n, e)
	if e.Kind != job.EntryCall || (e.HandledBy != 0 && e.HandledBy <= h.Count) || h.IsGap(n) {
		return
	}
	e.HandledBy = 0
	c := workflow.Child(f.t, f.link(n))
	if c != nil && (e.Err != nil || f.compensatedBeforeCommit(h, n, e, c)) {
		f.dropOutcome(h, e)
		h.Begun = nil // the function may have begun that step because of this failure
		e.Undoable = c.Plan.Graph.Compensable()
		h.Running = append(h.Running, n)
		children.WriteOffCall(f.t, f.link(n), nil)
	}
	f.put(n, e)
}
