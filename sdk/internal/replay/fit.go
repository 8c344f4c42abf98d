package replay

import (
	"context"
	"fmt"
	"slices"
)

// Code can depart from its journal in two ways. After a mismatch it cannot continue, as when a
// recorded result does not decode. After a deviation it could, as when it skips an entry, but it may
// be on another branch than the one whose effects are recorded.
//
// A strict function holds its job in both cases: failing would compensate it for a mistake that a
// rollback cures. Any other function fails at a mismatch, and warns of a deviation.

// Fail stops the function for a mistake in its code: it holds a strict function, and fails any
// other. It does not return.
func (x *Execution) Fail(err error) {
	if x.strict {
		x.halt(Outcome{Err: &HeldError{x.reached.Load() + 1, err}})
	}
	x.Abort(err)
}

// mismatch stops a function that has reached e as an operation of the given kind.
func (x *Execution) mismatch(kind string, e *Entry, format string, args ...any) {
	why := fmt.Sprintf(format, args...)
	if x.strict {
		x.deviate(e, fmt.Sprintf("the code has %s %s, but %s", kind, e.identity, why))
	}
	x.Abort(&MismatchError{fmt.Sprintf("%s %s does not fit the journal: %s. The function has changed or is not deterministic: fix it, then retry the job",
		kind, e.identity, why)})
}

// deviate reports a deviation at entry e. It holds a strict function, and does not return. For any
// other function it warns, once for each execution.
func (x *Execution) deviate(e *Entry, text string) {
	switch {
	case x.strict:
		x.halt(Outcome{Err: &HeldError{e.number, &MismatchError{text}}})
	case x.warned:
	case x.dry != nil:
		x.dry.Deviation.CompareAndSwap(nil, &HeldError{e.number, &MismatchError{text}})
	default:
		x.host().Warn(fmt.Sprintf("at entry %d, %s", e.number, text), true)
	}
	x.warned = true
}

// passOver is deviate for code that does something else where the journal has e.
func (x *Execution) passOver(e *Entry, instead string) {
	x.deviate(e, fmt.Sprintf("the journal has %s %s, but the code %s", e.kind, e.identity, instead))
}

// hasNext reports whether an earlier attempt has done anything at this point.
func (x *Execution) hasNext() bool { return x.firstUnmet() != nil || x.begun != nil }

// passOverNext is passOver for what an earlier attempt has done at this point, if anything.
func (x *Execution) passOverNext(instead string) {
	if e := x.firstUnmet(); e != nil {
		x.passOver(e, instead)
	} else if step := x.begun; step != nil {
		text := fmt.Sprintf("step %s has begun and may have had its effect, but the code %s",
			identity{step.Name, step.Occurrence}, instead)
		x.halt(Outcome{Err: &HeldError{x.written + 1, &MismatchError{text}}})
	}
}

// firstUnmet returns the first recorded entry that the function has not met, or nil.
func (x *Execution) firstUnmet() *Entry {
	for ; x.metBefore < len(x.entries); x.metBefore++ {
		if e := x.entries[x.metBefore]; !e.met && !e.skippable {
			return e
		}
	}
	return nil
}

// checkWait reports a deviation if a replay is about to wait for an unfinished entry, although an
// earlier attempt has come further without it. Suspending there would replace what the job waits
// for, so the job would not wake up even if the deploy were rolled back.
func (x *Execution) checkWait(numbers []uint64) {
	if !x.behind() || x.warned {
		return
	}
	if x.dry == nil {
		x.refresh(slices.Clone(numbers)) // they may have finished while another worker had the function
	}
	for _, n := range numbers {
		if e := x.entries[n-1]; !e.finished {
			x.passOverNext(fmt.Sprintf("waits for %s %s", e.kind, e.identity))
			return
		}
	}
}

// checkReturn is called when the function has returned err, or nil to succeed or continue as new.
func (x *Execution) checkReturn(err error) {
	if err == nil {
		x.passOverNext("returns")
	} else if x.hasNext() {
		x.passOverNext("returns an error: " + x.host().Describe(err).Error.Message)
	}
	for _, e := range x.entries {
		if e.kind == kindCall && e.met && !e.attended && err == nil {
			x.Hazard(fmt.Sprintf("the function returns and would cancel its call of %s: "+
				"wait for it with Get, end it with Cancel, or use durable.StartDetached", e.name))
			return
		}
	}
}

// BadInput is called if the function's input does not decode. After continue-as-new, that input is
// its recorded state.
func (x *Execution) BadInput(err error) {
	if x.strict && x.run > 0 {
		x.mismatch(kindInput, x.entries[0], "%v", err)
	}
}

// Hazard stops a strict function for code that can give wrong results, and warns any other. It may
// be called from any goroutine.
func (x *Execution) Hazard(text string) {
	if x.strict {
		x.Fail(&MisuseError{text})
	}
	x.Warn(text)
}

// NewHazard is Hazard, except where the journal shows that the function has already gone on.
func (x *Execution) NewHazard(text string) {
	if !x.behind() {
		x.Hazard(text)
	}
}

// Effect is Hazard for something that a dry run must not do.
func (x *Execution) Effect(text string) {
	if x.Hazard(text); x.dry != nil {
		x.dry.Deviation.CompareAndSwap(nil, &HeldError{x.reached.Load() + 1, &MisuseError{text}})
		x.stopIfDry()
	}
}

// InBody returns the execution whose body, outside its steps, ctx belongs to, or nil.
func InBody(ctx context.Context) *Execution {
	if x := Of(ctx); x != nil && x.step.Load() == nil && ctx.Value(stepKey{}) == nil && x.ctx.Err() == nil {
		return x
	}
	return nil
}

// Outside returns a context for the SDK's own calls, to which the rules of a body do not apply.
func Outside(ctx context.Context) context.Context { return context.WithValue(ctx, executionKey{}, nil) }

// checkRoom holds a strict function whose journal is full, before its next operation. The cluster
// would reject the write only after the next step had run, and that step would then run again with
// each offer of the held job.
func (x *Execution) checkRoom() {
	if x.strict && x.full() {
		x.Fail(&MisuseError{fmt.Sprintf("the journal is full, at %d entries and %d MiB: return durable.Continue here", len(x.entries), x.bytes>>20)})
	}
}

func (j *journal) full() bool { return len(j.entries) >= maxEntries || j.bytes >= maxBytes }

// Warn logs a likely mistake that does not stop the function.
func (x *Execution) Warn(text string) {
	if x.dry == nil {
		x.host().Warn(text, false)
	}
}
