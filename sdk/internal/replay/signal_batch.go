package replay

import (
	"slices"
	"sync/atomic"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// A function that suspends for every signal serves one request per commit and dispatch, however many are
// buffered. So an assignment brings the oldest buffered signals along. The function receives them without
// waiting, and its next write consumes them and commits their replies. That write comes before any step
// or call, so nothing acts on a signal that the cluster has not given to the function.

const (
	// windowGrowth is how many signals a function asks for, for each that it has received in a row. One
	// that waits for something else after each signal would get them all in vain.
	windowGrowth = 4
	// maxReplies is the cluster's limit for one write, as wire.MaxInline is for their size.
	maxReplies = 1000
)

// signalBatch is an execution's use of the signals in its assignment.
type signalBatch struct {
	offered []*apiv1.BufferedSignal // not received yet, oldest first
	streak  int                     // signals received since the function waited for anything else
	// uncommitted has the pending records up to the last signal from offered, and the replies that were
	// staged before that. The caller that removes it must write it.
	uncommitted atomic.Pointer[apiv1.JournalWrite]
}

// signalWindow returns how many buffered signals the next assignment should bring.
func (x *Execution) signalWindow() uint32 {
	if !x.strict || x.dry != nil {
		return 0
	}
	return uint32(min(windowGrowth*x.batch.streak, maxRecords))
}

// receiveOffered appends a wait that an offered signal ends at once. It returns nil if there is no such
// signal, or if only the cluster can tell which case was first.
func (x *Execution) receiveOffered(id identity, r *apiv1.JournalRecord, cases []*apiv1.JournalCase) *Entry {
	winner := -1
	at := slices.IndexFunc(x.batch.offered, func(s *apiv1.BufferedSignal) bool {
		winner = slices.IndexFunc(cases, func(c *apiv1.JournalCase) bool { return c.Signal == s.Name })
		return winner >= 0
	})
	if at < 0 || slices.ContainsFunc(cases, x.mayPrecedeOffered) {
		return nil
	}
	signal := x.batch.offered[at]
	x.batch.offered = slices.Delete(x.batch.offered, at, at+1)
	// As at any wait, calls start here and compensations are registered.
	hasEffects := x.lastGraph != nil || len(x.cancels) > 0
	r.SignalOrder = signal.Order
	e := x.append(id, r)
	e.finished = true
	e.value = signal.Value
	e.won = cases[winner]
	x.bytes += uint64(len(signal.Value))
	if hasEffects {
		x.flush()
	} else if len(x.pending) > 0 {
		replies := x.takeReplies() // may write a part of what is pending
		x.batch.uncommitted.Store(&apiv1.JournalWrite{
			After: x.written, Records: x.pending, Replies: replies, Strict: true,
		})
	}
	return e
}

// mayPrecedeOffered reports whether a case is a call or timer that may have finished before the dispatch.
func (x *Execution) mayPrecedeOffered(c *apiv1.JournalCase) bool {
	return c.Entry != 0 && c.Entry <= x.host().Assignment().GetJournal().GetCount() && !x.ranAtDispatch(c.Entry)
}

// takeReplies returns the replies for a write of all that is pending. If they would not fit, it first
// commits the batch with its share.
func (x *Execution) takeReplies() []*apiv1.Reply {
	staged := x.host().TakeReplies()
	batch := x.batch.uncommitted.Swap(nil)
	if batch == nil {
		return staged
	}
	all := append(batch.Replies, staged...)
	size := 0
	for _, r := range all {
		size += r.SizeVT()
	}
	if len(all) <= maxReplies && size <= wire.MaxInline {
		return all
	}
	x.commit(batch)
	x.pending = x.pending[len(batch.Records):]
	return staged
}

// commitBeforeHold writes the batch of a function that is about to be held. The requests before the one
// that it could not handle thus get their replies, and the journal shows that one.
func (x *Execution) commitBeforeHold(host Host, o Outcome) {
	if _, held := o.Err.(*HeldError); held {
		if batch := x.batch.uncommitted.Swap(nil); batch != nil {
			_, _ = host.Write(batch) // after an error, the signals stay in the inbox
		}
	}
}
