package replay

import (
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A wait for one signal is like First with one case. So when a strict function replays, a recorded
// Receive can stand for a First, and the reverse. That lets a deploy add a second kind of request
// to a function that is already waiting for the first kind.

// Receive waits for a signal. A timeout of 0 means none. The entry has an error if it has expired.
func (x *Execution) Receive(name string, timeout time.Duration, into Decoder) *Entry {
	x.enter(name)
	defer x.leave()
	cases := []*apiv1.JournalCase{{Signal: name}}
	e := x.findWait(name, &apiv1.JournalRecord{Kind: kindSignal, DelayMs: x.timeoutMS(name, timeout)}, cases)
	x.checkWait([]uint64{e.number})
	if e.kind == kindFirst {
		x.awaitWait(e, cases)
		x.winnerOf(e, &apiv1.JournalRecord{Cases: cases})
	} else {
		x.awaitWait(e, nil)
	}
	if e.Err == nil {
		x.batch.streak++
		x.decodeSignal(e, into, cases)
	}
	return e
}

// findWait returns the recorded or new entry of a wait for some cases.
func (x *Execution) findWait(name string, r *apiv1.JournalRecord, cases []*apiv1.JournalCase) *Entry {
	for x.yield && x.firstUnmet() == nil { // other code may record this wait meanwhile
		x.suspend(nil, 0)
	}
	if e := x.firstUnmet(); e != nil && x.strict && x.counts[e.name]+1 == e.occurrence && x.canStandFor(e, cases) {
		// The count follows the journal, so that later entries have one identity in all versions.
		x.next(e.name)
		x.meet(e, e.kind)
		return e
	}
	id := x.next(name)
	if e := x.find(id, r.Kind); e != nil {
		return e
	}
	if e := x.receiveOffered(id, r, cases); e != nil {
		return e
	}
	return x.append(id, r)
}

// canStandFor reports whether a recorded entry can end with one of the given cases.
func (x *Execution) canStandFor(e *Entry, cases []*apiv1.JournalCase) bool {
	if e.kind != kindSignal {
		return e.kind == kindFirst
	}
	hasCase := slices.ContainsFunc(cases, func(c *apiv1.JournalCase) bool { return c.Signal == e.name })
	received := e.finished && e.Err == nil
	endless := e.delayMS != nil && *e.delayMS == 0
	return hasCase && (received || endless)
}

// awaitWait returns when a wait has finished. It adds more cases to those that were recorded.
func (x *Execution) awaitWait(e *Entry, more []*apiv1.JournalCase) {
	for !e.finished {
		w := &apiv1.JournalWrite{Suspend: true, Await: []uint64{e.number}, MoreCases: more}
		w.SignalWindow = x.signalWindow()
		x.park(w, Outcome{Suspended: true}, 0)
		x.resume(w.Await)
	}
}
