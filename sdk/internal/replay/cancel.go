package replay

import (
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A call can succeed before its function gets to cancel it, as when the function waits for a slot.
// Cancel cannot compensate it then, because a later Get must still return its result. So the end of
// the run compensates the canceled calls that the function was never given, and likewise the losers of
// its races. Nothing about that is recorded before: a replay performs the same operations, and so
// finds the same calls.

// callState is what the end of a run needs to know about a call.
type callState struct {
	canceled bool // by the function
	got      bool // Get has returned its outcome
	won      bool // First or Completed has told the function that it has finished
	isPlain  bool // its graph has neither a task with a compensation nor a function
	keeps    bool // its compensations have sdk.KeepUncertain
	undoable bool // it has finished, and its child job has something to compensate
}

// isUnclaimedCall reports whether an entry is a call of this job whose outcome the function lacks.
func (e *Entry) isUnclaimedCall() bool {
	return e.kind == kindCall && (!e.copied || e.kept) && !e.call.given()
}

// given reports whether the function knows of the call's outcome, and so is responsible for it.
func (c *callState) given() bool { return c.got || c.won }

// CompensationStuck reports whether a call has failed, and its compensation has failed too.
func (e *Entry) CompensationStuck() bool {
	return e.Err != nil && e.call.undoable && e.Err.Type != "fanfold.CallFailed" // whose job has succeeded
}

// Cancel cancels a call, with the next write.
func (x *Execution) Cancel(e *Entry) {
	x.enter(e.name)
	defer x.leave()
	n := x.numberOf(e)
	if e.kind != kindCall {
		return
	}
	e.call.canceled = true
	x.cancelIfRunning(n)
}

func (x *Execution) cancelIfRunning(n uint64) {
	if !x.entries[n-1].finished && !slices.Contains(x.cancels, n) {
		x.cancels = append(x.cancels, n)
	}
	if len(x.cancels) >= maxRunningCalls { // the limit of one write, which questions share
		x.flush()
	}
}

// settleCalls is called when a run ends. If a canceled call has to be compensated, it suspends the
// function until then, and does not return. The next attempt replays the function, and finds that
// call failed.
func (x *Execution) settleCalls(fails bool) {
	var canceled []*Entry
	for _, e := range x.entries {
		hasLost := x.v12Rules && e.attended && !e.call.isPlain && !e.call.keeps
		switch {
		case !e.isUnclaimedCall():
		case fails && !e.call.isPlain: // the compensation of the job covers it
		case e.call.canceled, hasLost:
			canceled = append(canceled, e)
		}
	}
	succeeded := x.succeededAmong(canceled)
	if !fails {
		x.dismissFailures()
		x.compensate(succeeded)
	}
	for _, e := range succeeded {
		if e.call.canceled {
			x.warnOfCanceled(e)
		}
	}
}

// dismissFailures tells the cluster that a successful run has handled the failures that no entry has
// followed, which takes their jobs off the dead-letter queue.
func (x *Execution) dismissFailures() {
	if x.v12Rules && len(x.seen) > 0 {
		x.flush()
		x.cancels = x.seen[:min(len(x.seen), maxRunningCalls)]
		x.seen = nil
		x.flush()
	}
}

// succeededAmong returns the calls whose cancellation has come too late.
func (x *Execution) succeededAmong(canceled []*Entry) []*Entry {
	var open []uint64
	for _, e := range canceled {
		if !e.finished && e.number <= x.written { // the others have not started
			open = append(open, e.number)
			x.cancelIfRunning(e.number) // continue-as-new has dropped the cancellations
		}
	}
	if len(open) > 0 {
		x.flush() // from here on, none of them can succeed
		x.refresh(open)
	}
	return slices.DeleteFunc(canceled, func(e *Entry) bool { return !e.finished || e.Err != nil })
}

// compensate returns only if none of the calls has anything to compensate.
func (x *Execution) compensate(succeeded []*Entry) {
	var numbers []uint64
	for _, e := range succeeded {
		if e.call.undoable && len(numbers) < maxRecords {
			numbers = append(numbers, e.number)
		}
	}
	if len(numbers) > 0 {
		// One write does both, so that no crash lets the function end before the compensation has.
		x.write(&apiv1.JournalWrite{Compensate: numbers, Suspend: true, Await: numbers})
		x.halt(Outcome{Suspended: true})
	}
}

func (x *Execution) warnOfCanceled(e *Entry) {
	text := "a call had succeeded before it was canceled, and has no compensation, so its effect stays: " +
		"give it one with sdk.WithUndo, unless it has no effect"
	if !e.call.isPlain {
		text = "a call had succeeded before it was canceled, and any effect stays: its last run has registered " +
			"no compensation, or its job was purged"
	}
	x.host().WarnOfCall(text, e.name, e.Job)
}
