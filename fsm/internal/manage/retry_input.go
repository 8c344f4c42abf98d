package manage

import (
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A retry may bring a corrected input. A step that gets another input cannot keep its idempotency
// key, because a bank would answer the corrected payment with its answer to the old one. But under
// a new key, the bank pays a second time if it was only its response that was lost. So such a step
// starts clean under a new key, and the retry is rejected unless the step has had no effect.

// InputChange is what a new input means for a retry or a fork. Its slices have an element for each
// step.
type InputChange struct {
	// Actions are those for the old input. A retry makes the changed steps start clean.
	Actions []dag.RerunAction
	// Changed marks the steps that run with another input than before.
	Changed []bool
	// Outdated marks the results that stay in use although they were made from the old input.
	Outdated []bool
	// Read reports whether a step that runs reads a changed part of the input.
	Read bool
	// FirstReader is the first step that reads a changed part, whether or not it runs, or "".
	FirstReader string

	diff   *inputDiff // nil if the job's input stays
	stored job.Value  // the job's new stored input; set by storeInput

	// The other fields are zero before meta.VersionRepair.
	corrected *dag.Step // the step that gets stepInput as its own
	stepInput []byte
	journals  []*job.JournalRepair // by step
	children  []pendingRepair
}

// CompareInput finds the steps that a new input concerns, if they are treated as actions says. It
// returns nil if that input equals the job's.
//
// Refusals: INVALID, TOO_LARGE.
func CompareInput(
	a Ancestry, j *job.Job, input []byte, history []dag.StepHistory, actions []dag.RerunAction,
) (*InputChange, *refusal.Refusal) {
	if r := checkInput(input); r != nil {
		return nil, r
	}
	c := &InputChange{Actions: actions, diff: newInputDiff(a, j, input)}
	if !c.diff.affects(new(dag.Input())) {
		return nil, nil
	}
	c.trace(a, j, history, func(uint32) bool { return false })
	return c, nil
}

// trace follows the change through the graph. ignoresInput reports whether a step that runs has
// stopped reading its input.
func (c *InputChange) trace(a Ancestry, j *job.Job, history []dag.StepHistory, ignoresInput func(uint32) bool) {
	g := j.Plan.Graph
	c.Changed = make([]bool, g.Len())
	c.Outdated = make([]bool, g.Len())
	for i := range g.Steps { // a step's dependencies come before it
		s, h, runs := &g.Steps[i], history[i], c.Actions[i].Runs()
		keepsOwnInput := !runs && j.InputChanged && a.Get(job.KeyInputOverride(j.ID, uint32(i))) != nil
		reads := !keepsOwnInput && c.diff.affects(&s.Input)
		tests := slices.ContainsFunc(s.When, func(when dag.Condition) bool { return c.diff.affects(&when.Of) })
		waits := s.Until != nil && c.diff.affects(s.Until)
		gates := tests || waits // the input decides whether or when the step runs
		if c.FirstReader == "" && (reads || gates) {
			c.FirstReader = s.Name
		}
		changed, outdated := reads, reads
		s.Input.EachStep(func(d dag.StepID) {
			changed = changed || c.Changed[d]
			outdated = outdated || c.Outdated[d]
		})
		changed = s == c.corrected || (changed && !ignoresInput(uint32(i)))
		c.Changed[i] = changed && runs
		keepsEffect := !runs && h.Began && !h.Compensated
		c.Outdated[i] = outdated && keepsEffect
		if s.Kind == dag.StepSignal { // an approval was for the old input, and a retry receives it again
			c.Outdated[i] = h.Succeeded && (c.diff != nil || c.corrected != nil)
		}
		if runs && !s.Finally { // a cleanup that gets the new input has corrected nothing
			c.Read = c.Read || changed || gates
		}
	}
}

// mayGetInput rejects a new input for a job whose input belongs to another job.
func mayGetInput(a Ancestry, j *job.Job) *refusal.Refusal {
	if len(j.Opts.UndoOf) > 0 {
		return refusal.New(refusal.CodeConflict,
			"job %s is a compensation, and its input says what to compensate: retry it unchanged", j.ID)
	}
	if p := attachedParent(a, j); p != nil && p.Plan.Steps[j.Opts.ParentStep].Step.Undo != nil {
		return refusal.New(refusal.CodeConflict,
			"job %s is part of job %s, which may have to compensate it with the input that it had: correct that job",
			j.ID, p.ID)
	}
	return nil
}

// decidedStep returns a step that the new input would keep on a branch that only the old one takes.
func (c *InputChange) decidedStep(a Ancestry, j *job.Job, history []dag.StepHistory) (dag.StepID, bool) {
	for _, d := range j.Decisions(a, j.Plan.Graph, history) {
		if d.Value != nil && !d.Reopened(c.Actions) && c.diff.affects(d.Of) {
			return d.Steps[0], true
		}
	}
	return 0, false
}

// RefuseUnread rejects a new input that would correct nothing, although the job would then show it.
func (c *InputChange) RefuseUnread(j *job.Job) *refusal.Refusal {
	switch {
	case c.Read:
		return nil
	case c.FirstReader == "":
		return refusal.New(refusal.CodeConflict, "no step of job %s reads what has changed in its input", j.ID)
	}
	return refusal.New(refusal.CodeConflict,
		"no step that would run reads what has changed in the input. Step %s reads it, and does not run again",
		c.FirstReader)
}

// startOver makes a changed step start clean: what it has done so far belongs to the old input.
func (c *InputChange) startOver(i uint32, h dag.StepHistory) {
	if c.Actions[i] == dag.RerunResume && h.Began {
		c.Actions[i] = dag.RerunRepeat
	}
}

// storeInput builds the value that the job stores for its new input.
func (c *InputChange) storeInput(t *txn.Tx, j *job.Job, input []byte) (r *refusal.Refusal) {
	t.Spend(c.diff.compared / txn.PickBytesPerCost)
	c.stored, r = payload.NewValue(t, j, input, func() record.JobID {
		return job.DerivedID(t.Wall, "repair", string(j.ID[:]), strconv.Itoa(int(j.Round)))
	})
	if r == nil && j.Opts.ForkTakes {
		c.stored, r = forkInput(t, j, c.stored)
	}
	return r
}

// replaceInput gives the new input to a job whose steps are prepared, and have not started.
func (c *InputChange) replaceInput(t *txn.Tx, j *job.Job) {
	if c.diff == nil && c.corrected == nil {
		return
	}
	for i, changed := range c.Changed {
		key := job.KeyInputOverride(j.ID, uint32(i))
		switch {
		case j.Plan.Steps[i].Step == c.corrected && c.stepInput != nil:
			t.Set(key, job.EncodeValue(job.Value{Inline: c.stepInput}))
			t.Set(job.KeyCorrected(j.ID, uint32(i)), []byte{})
		case changed && j.InputChanged && t.Get(key) != nil: // it would hide the correction
			t.Del(key)
		}
	}
	j.InputChanged = true
	j.Memo = nil
	if c.diff != nil {
		payload.ReplaceInput(t, j, c.stored)
		payload.CloseLists(t, j)
	}
}
