package replay

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Decoder stores a document in a variable of the function.
type Decoder func(doc []byte) error

// next returns the identity of the function's next operation with a name.
func (x *Execution) next(name string) identity {
	if name == "" || len(name) > dag.MaxName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		x.Fail(&MisuseError{fmt.Sprintf("step %.80q: a name must be 1 to 255 bytes of text without control characters", name)})
	}
	x.counts[name]++
	return identity{name, x.counts[name]}
}

// find returns the recorded entry of an operation. If it returns nil, the caller may append one.
func (x *Execution) find(id identity, kind string) *Entry {
	for {
		if e := x.byName[id]; e != nil {
			x.meet(e, kind)
			if e.number == x.ordered {
				x.noteIfPanicking(kind, id, e.number)
			}
			return e
		}
		if kind == kindStep && id == (identity{x.begun.GetName(), x.begun.GetOccurrence()}) {
			x.begun = nil
		}
		if x.hasNext() {
			x.passOverNext(fmt.Sprintf("has %s %s", kind, id))
		}
		switch {
		case x.yield:
			x.suspend(nil, 0)
		case kind == kindCall && len(x.running) >= maxRunningCalls:
			x.awaitRoom(0)
		default:
			x.checkRoom()
			x.noteIfPanicking(kind, id, uint64(len(x.entries))+1)
			x.host().SetReplaying(false)
			return nil
		}
	}
}

// meet checks that a recorded entry belongs to the operation that the function has reached.
func (x *Execution) meet(e *Entry, kind string) {
	switch {
	case e.kind != kind:
		x.mismatch(kind, e, "it was recorded as a %s", e.kind)
	case e.skippable:
		x.checkOrder(e, x.skippableCursor)
		x.skippableCursor = e.number
	case !e.added:
		x.checkOrder(e, x.cursor)
		isMissed := func(e *Entry) bool { return !e.added && !e.met && !e.skippable }
		if i := slices.IndexFunc(x.entries[x.cursor:e.number-1], isMissed); i >= 0 {
			x.passOver(x.entries[int(x.cursor)+i], fmt.Sprintf("has %s %s", kind, e.identity))
		}
		x.cursor = e.number
		x.reached.Store(e.number)
	}
	e.met = true
	// The attempt that recorded this entry has also sent the earlier handled failures and replies.
	x.seen = nil
	x.host().TakeReplies()
	x.host().SetReplaying(x.cursor < x.ordered)
}

// checkOrder does not return if the function has reached e after the later entry at cursor.
func (x *Execution) checkOrder(e *Entry, cursor uint64) {
	if e.number < cursor {
		later := x.entries[cursor-1]
		x.mismatch(e.kind, e, "it was recorded before %s %s, and now comes after it", later.kind, later.identity)
	}
}

// decode gives the function the value of a finished entry.
func (x *Execution) decode(e *Entry, doc []byte, into Decoder) {
	if err := into(doc); err != nil {
		x.mismatch(e.kind, e, "%v", err)
	}
}

// Start starts a call. The record has its graph and options.
func (x *Execution) Start(name string, r *apiv1.JournalRecord, input *Input) *Entry {
	x.enter(name)
	defer x.leave()
	x.begin(identity{name: name})
	r.Kind = kindCall
	hasUndo := bytes.Contains(r.Graph, []byte(`"undo":`))
	isPlain := !hasUndo && !bytes.Contains(r.Graph, []byte(`"durable":`))
	keeps := hasUndo && !bytes.Contains(r.Graph, []byte(`"undo_uncertain":`))
	e := x.findOrAppend(name, r, input)
	e.call.isPlain = isPlain
	e.call.keeps = keeps
	return e
}

func (x *Execution) findOrAppend(name string, r *apiv1.JournalRecord, input *Input) *Entry {
	id := x.next(name)
	if e := x.find(id, r.Kind); e != nil {
		switch {
		case e.copied:
		case input != nil:
			x.checkInput(e, input)
		case e.delayMS != nil && *e.delayMS != r.DelayMs && x.mayBeAnotherTimer(e):
			x.passOver(e, fmt.Sprintf("waits for %v instead of %v", time.Duration(r.DelayMs)*time.Millisecond, time.Duration(*e.delayMS)*time.Millisecond))
		}
		return e
	}
	if input != nil {
		r.Sum, r.Value = sumOfInput(x.key.job, input.Doc), x.store("the input of "+name, input.Doc)
	}
	return x.append(id, r)
}

// mayBeAnotherTimer is called when the code's timer has another duration than the recorded entry e.
// Timers share a name, so the code may have changed the duration, which is harmless, or inserted
// another timer. It reports true if nothing else would reveal an insertion, and the difference then
// counts as a deviation. Otherwise the recorded duration applies.
func (x *Execution) mayBeAnotherTimer(e *Entry) bool {
	switch {
	case e.kind != kindTimer:
		return false
	case e.number >= x.ordered: // no later entry would show an insertion
		return true
	}
	isTimeout := x.entries[e.number].kind == kindFirst
	return e.name != "sleep" && !isTimeout
}

// waitTooLong ends a stored message, so it must not change.
const waitTooLong = " is more than ten years"

// IsWaitTooLong reports whether an error, given as it is stored, is that of a wait over the limit.
func IsWaitTooLong(errorType, message string) bool {
	return errorType == ErrorType(&MisuseError{}) && strings.HasSuffix(message, waitTooLong)
}

// milliseconds rounds up, so that no wait is too short.
func (x *Execution) milliseconds(what string, d time.Duration) int64 {
	if d > dag.MaxDurationMS*time.Millisecond {
		x.Fail(&MisuseError{fmt.Sprintf("%s: %v%s", what, d, waitTooLong)})
	}
	return int64((max(d, 0) + time.Millisecond - 1) / time.Millisecond)
}

// After starts a timer.
func (x *Execution) After(d time.Duration) *Entry {
	x.enter("timer")
	defer x.leave()
	return x.findOrAppend("timer", &apiv1.JournalRecord{Kind: kindTimer, DelayMs: x.milliseconds("timer", d)}, nil)
}

// Sleep waits for a new timer.
func (x *Execution) Sleep(d time.Duration) {
	x.enter("sleep")
	defer x.leave()
	e := x.findOrAppend("sleep", &apiv1.JournalRecord{Kind: kindTimer, DelayMs: x.milliseconds("sleep", d)}, nil)
	if e.number <= x.written {
		d = 0 // it may be nearly over
	}
	x.await([]uint64{e.number}, d)
}

// timeoutMS is milliseconds for a wait, to which 0 means no timeout.
func (x *Execution) timeoutMS(name string, timeout time.Duration) int64 {
	if timeout < 0 { // a deadline that has passed
		return 1
	}
	return x.milliseconds(name, timeout)
}

// decodeSignal is decode for a value that came from outside, and so says nothing about the code.
// A signal is handed back. The function gets the error only for a reply, and below cluster version
// 12.
func (x *Execution) decodeSignal(e *Entry, into Decoder, cases []*apiv1.JournalCase) {
	err := into(x.value(e))
	if err == nil {
		return
	}
	e.Err = &apiv1.TaskError{Type: ErrorBadSignal, Message: err.Error()}
	// Without a marker, code with another type would reject all earlier requests, and reset its state.
	switch id := (identity{"undecodable entry", e.number}); {
	case x.byName[id] != nil:
		x.meet(x.byName[id], kindMarker)
	case x.behind():
		x.passOver(e, "cannot decode it: "+err.Error())
	case x.mayHandBack(e):
		x.handBack(e, cases, err)
	case x.strict:
		x.append(id, &apiv1.JournalRecord{Kind: kindMarker})
	}
}

// ErrorBadSignal is the type of Entry.Err for a signal that does not fit its Go type.
const ErrorBadSignal = "fanfold.BadSignal"

// Await waits until the given calls and timers have finished.
func (x *Execution) Await(all []*Entry) {
	x.enter("wait")
	defer x.leave()
	numbers := make([]uint64, len(all))
	for i, e := range all {
		numbers[i] = x.numberOf(e)
	}
	x.await(numbers, 0)
}

// numberOf is called for each future that the function waits for or cancels.
func (x *Execution) numberOf(e *Entry) uint64 {
	if e.x != x {
		x.Fail(&MisuseError{fmt.Sprintf("the future of %s %s belongs to another function or run", e.kind, e.identity)})
	}
	e.attended = true
	return e.number
}

// Get waits for a call or timer, and passes its value to into unless it has failed. It may be
// called once for each entry.
func (x *Execution) Get(e *Entry, into Decoder) {
	x.enter(e.name)
	defer x.leave()
	x.await([]uint64{x.numberOf(e)}, 0)
	e.call.got = true
	switch {
	case e.Err != nil:
		x.see(e)
	case e.kind == kindCall:
		x.decode(e, x.value(e), into)
	}
}

// see notes that the function knows of a call's failure.
func (x *Execution) see(e *Entry) {
	if !e.seen {
		e.seen, x.seen = true, append(x.seen, e.number)
	}
}

// Reply waits for the outcome of a request, like Receive.
func (x *Execution) Reply(name string, request []byte, timeout time.Duration, into Decoder) *Entry {
	x.enter(name)
	defer x.leave()
	r := &apiv1.JournalRecord{Kind: kindReply, Request: request, DelayMs: x.timeoutMS(name, timeout)}
	e := x.findOrAppend(name, r, nil)
	x.await([]uint64{e.number}, 0)
	if e.Err == nil {
		x.decodeSignal(e, into, nil)
	}
	return e
}
