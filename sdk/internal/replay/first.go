package replay

import (
	"cmp"
	"fmt"
	"slices"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Case is one alternative of First: an entry, or the name of a signal and its receiver.
type Case struct {
	Entry  *Entry
	Signal string
	Into   Decoder
}

// IsTimer reports whether the case is a timer.
func (c Case) IsTimer() bool { return c.Entry != nil && c.Entry.kind == kindTimer }

// First waits for the earliest of several cases and returns its position. For a signal it also
// returns the error of decoding it, if there is one. name is that of its entry.
func (x *Execution) First(name string, cases []Case) (winner int, failure *apiv1.TaskError) {
	x.enter(name)
	defer x.leave()
	if len(cases) == 0 || len(cases) > maxAwaited {
		x.Fail(&MisuseError{fmt.Sprintf("First has %d futures, and needs 1 to %d", len(cases), maxAwaited)})
	}
	r := &apiv1.JournalRecord{Kind: kindFirst, Sum: sumOfCases(cases), Cases: make([]*apiv1.JournalCase, len(cases))}
	for i, c := range cases {
		r.Cases[i] = &apiv1.JournalCase{Signal: c.Signal}
		if c.Entry != nil {
			r.Cases[i].Entry = x.numberOf(c.Entry)
		}
	}
	e := x.findWait(name, r, r.Cases)
	if e.sum == r.Sum {
		x.awaitWait(e, nil)
	} else {
		x.awaitWait(e, r.Cases)
	}
	winner = x.winnerOf(e, r)
	switch won := cases[winner]; {
	case won.Entry == nil:
		x.batch.streak++
		x.decodeSignal(e, won.Into, r.Cases)
	case won.Entry.kind == kindTimer:
		won.Entry.finished = true
	default:
		won.Entry.call.won = true
	}
	return winner, e.Err
}

// winnerOf returns the position of an entry's winner among the cases in r.
func (x *Execution) winnerOf(e *Entry, r *apiv1.JournalRecord) int {
	if e.kind == kindSignal {
		e.won = &apiv1.JournalCase{Signal: e.name}
	}
	if e.won == nil {
		if e.sum != r.Sum {
			x.mismatch(kindFirst, e, "it was recorded with other futures")
		}
		return e.winner
	}
	i := slices.IndexFunc(r.Cases, func(c *apiv1.JournalCase) bool { return c.Entry == e.won.Entry && c.Signal == e.won.Signal })
	if i < 0 {
		won := "signal " + e.won.Signal
		if e.won.Entry != 0 {
			won = x.entries[e.won.Entry-1].kind + " " + x.entries[e.won.Entry-1].name
		}
		x.mismatch(kindFirst, e, "it was recorded with other futures, of which %s has won", won)
	}
	return i
}

// Completed yields the positions of calls in the order in which they finish. It records nothing,
// because the cluster has stored that order with the finished calls.
func (x *Execution) Completed(calls []*Entry, yield func(int) bool) {
	left := make([]int, len(calls))
	for i, e := range calls {
		if e == nil || e.kind != kindCall {
			x.Fail(&MisuseError{"Completed takes only calls: use First for timers and signals"})
		}
		x.numberOf(e)
		left[i] = i
	}
	for len(left) > 0 {
		var done []int
		done, left = x.nextCompleted(calls, left)
		for _, i := range done {
			if calls[i].Err != nil { // a retry of the job must not move it within the order
				x.see(calls[i])
			}
			calls[i].call.won = true
			if !yield(i) {
				return
			}
		}
	}
}

// nextCompleted splits off the calls that had finished when the attempt was dispatched, or waits if
// there are none. What the execution has read since does not count: it could have gaps.
func (x *Execution) nextCompleted(calls []*Entry, left []int) (done, rest []int) {
	x.enter("Completed")
	defer x.leave()
	dispatch := x.host().Assignment().GetJournal()
	var numbers []uint64
	rest = slices.DeleteFunc(left, func(i int) bool {
		n := calls[i].number
		if n > dispatch.GetCount() || x.ranAtDispatch(n) {
			return false
		}
		done, numbers = append(done, i), append(numbers, n)
		return true
	})
	if len(done) == 0 {
		if x.behind() {
			x.passOverNext("waits for another call to finish")
		}
		running := len(dispatch.GetRunning())
		for _, e := range x.entries[dispatch.GetCount():] {
			if e.kind == kindCall {
				running++
			}
		}
		x.awaitRoom(running)
	}
	x.refresh(numbers)
	slices.SortStableFunc(done, func(a, b int) int { return cmp.Compare(calls[a].order, calls[b].order) })
	return done, rest
}
