package replay

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A compensation is registered before its step, and normally runs when the job fails. But a function
// that goes on after the step has failed, as with another card, must not leave the first charge. So
// the compensation then runs as a call, before the next operation. A function that only returns the
// error needs no such call.

// compensation is registered for a step that has yet to run, or has just failed.
type compensation struct {
	step  string
	entry *Entry // nil if an older run has none
	graph []byte
	input *Input
	late  bool // it is new, and an earlier step with that name has none
}

// failedStep is a step with compensations whose error the function has just been given.
type failedStep struct {
	entry         *Entry
	compensations []compensation
	keeps         bool // see StepOptions.KeepUncertain
}

// NextKey returns the idempotency key of the next step with a name, for a compensation that is about to be
// registered.
func (x *Execution) NextKey(step, compensation string) string {
	x.lock(compensation)
	defer x.leave()
	x.settleFailedStep()
	id := identity{step, x.counts[step] + 1}
	if step == compensation { // operations of all kinds share one count for each name
		id.occurrence++
	}
	x.promised = append(x.promised, id)
	undone := x.host().Assignment().GetUndone()
	if e := x.byName[identity{compensation, x.counts[compensation] + 1}]; e != nil && e.keyGeneration != 0 {
		undone = e.keyGeneration - 1 // its step was committed before the job was retried
	}
	return x.host().Key(undone, (&RunningStep{identity: id, run: x.run}).KeySuffix())
}

// Compensate registers a compensation for the next step with a name. The record has the graph of its
// task.
func (x *Execution) Compensate(name, step string, r *apiv1.JournalRecord, input *Input) {
	x.enter(name)
	defer x.leave()
	r.Kind = kindCompensation
	earlier := x.latest[step]
	missed := earlier != 0 && !x.hasOwnCompensation(earlier)
	if missed && earlier == x.cursor { // the job lists that step, in case this one was meant for it
		r.Cases = []*apiv1.JournalCase{{Entry: earlier}}
	}
	c := compensation{step: step, graph: r.Graph, input: input}
	if x.v12Rules {
		c.entry = x.findOrAppend(name, r, input)
	} else {
		c.entry = x.registerInOlderRun(name, r, input)
	}
	c.late = missed && c.entry != nil && c.entry.number > x.written
	x.ahead = append(x.ahead, c)
}

// hasOwnCompensation reports whether a compensation comes before the step at entry n, with no other
// step or call in between.
func (x *Execution) hasOwnCompensation(n uint64) bool {
	for n--; n > 0 && !x.entries[n-1].mayAct(); n-- {
		if x.entries[n-1].kind == kindCompensation {
			return true
		}
	}
	return false
}

func (e *Entry) mayAct() bool { return e.kind == kindCall || (e.kind == kindStep && e.name != "now") }

// checkNotLate is called when the function waits or returns. A compensation whose step has not followed
// it by then was meant for the earlier one, whose key it does not have.
func (x *Execution) checkNotLate() {
	for _, c := range x.ahead {
		if c.late {
			x.Hazard(fmt.Sprintf("CompensateWithKey comes after step %q, so it has the key of the next step with "+
				"that name: call it before the step", c.step))
		}
	}
}

// begin is called when the function reaches a step or call, and returns its compensations. It stops
// the function if they are all for others, or have another key than that of id.
func (x *Execution) begin(id identity) (own []compensation) {
	isOwn := func(c compensation) bool { return c.step == id.name }
	if len(x.ahead) > 0 && !slices.ContainsFunc(x.ahead, isOwn) {
		x.Fail(&MisuseError{fmt.Sprintf("a compensation is for %q, but the next step or call is %q: "+
			"call CompensateWithKey directly before its step", x.ahead[0].step, id.name)})
	}
	for _, promised := range x.promised {
		if promised.name == id.name && promised != id {
			x.Fail(&MisuseError{fmt.Sprintf("a compensation has the key of step %q, so the next operation with that "+
				"name must be a Step", id.name)})
		}
	}
	x.promised = slices.DeleteFunc(x.promised, func(promised identity) bool { return promised == id })
	for _, c := range x.ahead {
		if isOwn(c) {
			own = append(own, c)
		}
	}
	x.ahead = slices.DeleteFunc(x.ahead, isOwn)
	return own
}

// settleFailedStep returns when the step that has just failed, if there is one, has no effect left.
func (x *Execution) settleFailedStep() {
	step := x.failed
	if step == nil {
		return
	}
	x.failed = nil
	before := len(x.spent)
	for _, c := range slices.Backward(step.compensations) {
		isOver := step.entry.noEffect || x.runCompensation(step, c)
		if isOver && !c.entry.spent {
			c.entry.spent = true
			x.spent = append(x.spent, c.entry.number)
		}
	}
	if len(x.spent) > before {
		x.spent = append(x.spent, step.entry.number)
	}
}

// runCompensation reports whether c has run. Wherever the journal goes further, it decides that, so
// that adding or removing KeepUncertain holds no job.
func (x *Execution) runCompensation(step *failedStep, c compensation) bool {
	name := "undo " + c.entry.name
	id := identity{name[:min(len(name), dag.MaxName)], c.entry.occurrence}
	for x.byName[id] != nil && x.byName[id].sum != c.entry.sum { // a repair has given the step another key
		id.occurrence += maxEntries
	}
	if x.byName[id] == nil && (step.keeps || x.behind()) {
		return false
	}
	call := x.find(id, kindCall)
	if call == nil {
		value := x.store("the input of "+id.name, c.input.Doc)
		call = x.append(id, &apiv1.JournalRecord{Kind: kindCall, Graph: c.graph, Sum: c.entry.sum, Value: value})
	}
	call.call.got = true
	x.await([]uint64{x.numberOf(call)}, 0)
	if call.Err != nil { // the job's compensation tries again, and is stuck if that fails too
		x.Abort(fmt.Errorf("step %s has failed, and so has its compensation: %s", step.entry.name, call.Err.Message))
	}
	return true
}

// A run without Assignment.V12Rules may have entries of durable.Compensate, which release 0.9 had, at
// places where today's code has none. They still compensate, so a replay passes over them all.

// passCompensations does that for the next entries of such a run.
func (x *Execution) passCompensations() {
	for !x.v12Rules {
		e := x.firstUnmet()
		if e == nil || e.kind != kindCompensation {
			return
		}
		x.meet(e, kindCompensation)
		x.counts[e.name] = max(x.counts[e.name], e.occurrence)
	}
}

// registerInOlderRun returns the new entry of a compensation, or nil if it needs none.
func (x *Execution) registerInOlderRun(name string, r *apiv1.JournalRecord, input *Input) *Entry {
	for n := x.cursor; n > 0 && !x.entries[n-1].mayAct(); n-- {
		if e := x.entries[n-1]; e.kind == kindCompensation && e.name == name && x.hasSum(e, input.Doc) {
			return nil
		}
	}
	if x.cursor < x.ordered { // its step is recorded, with whatever compensation it had then
		return nil
	}
	r.Sum = sumOfInput(x.key.job, input.Doc)
	r.Value = x.store("the input of "+name, input.Doc)
	return x.append(x.next(name), r)
}
