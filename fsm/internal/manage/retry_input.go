package manage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertain"
	"github.com/fanfold/fanfold/fsm/record"
)

// A retry may bring a corrected input. A step that gets another input cannot keep its idempotency
// key, because a bank would answer the corrected payment with its answer to the old one. But under
// a new key, the bank pays a second time if it was only its response that was lost. So such a step
// starts clean under a new key, and the retry is rejected unless the step has had no effect.

// InputChange is what a new input means for a retry or a fork. Its slices have an element for each
// step.
type InputChange struct {
	// Actions are those for the old input. PlanInputChange makes the changed steps start clean.
	Actions []dag.RerunAction
	// Changed marks the steps that run with another input than before.
	Changed []bool
	// Outdated marks the results that stay in use although they were made from the old input.
	Outdated []bool
	// Read reports whether a step that runs reads a changed part of the input.
	Read bool
	// FirstReader is the first step that reads a changed part, whether or not it runs, or "".
	FirstReader string

	diff   *inputDiff
	stored job.Value // the job's new stored input; set by prepareInput
}

// CompareInput finds the steps that a new input concerns, if they are treated as actions says. It
// returns nil if that input equals the job's.
//
// Refusals: INVALID, TOO_LARGE.
func CompareInput(
	a Ancestry, j *job.Job, input []byte, history []dag.StepHistory, actions []dag.RerunAction,
) (*InputChange, *refusal.Refusal) {
	diff, r := newInputDiff(a, j, input)
	if r != nil || !diff.affects(new(dag.Input())) {
		return nil, r
	}
	g := j.Plan.Graph
	c := &InputChange{Actions: actions, Changed: make([]bool, g.Len()), Outdated: make([]bool, g.Len()), diff: diff}
	for i := range g.Steps { // a step's dependencies come before it
		s, h, runs := &g.Steps[i], history[i], actions[i].Runs()
		keepsOwnInput := !runs && j.InputChanged && a.Get(job.KeyInputOverride(j.ID, uint32(i))) != nil
		reads := !keepsOwnInput && diff.affects(&s.Input)
		tests := slices.ContainsFunc(s.When, func(when dag.Condition) bool { return diff.affects(&when.Of) })
		waits := s.Until != nil && diff.affects(s.Until)
		gates := tests || waits // the input decides whether or when the step runs
		if c.FirstReader == "" && (reads || gates) {
			c.FirstReader = s.Name
		}
		changed, outdated := reads, reads
		s.Input.EachStep(func(d dag.StepID) {
			changed = changed || c.Changed[d]
			outdated = outdated || c.Outdated[d]
		})
		c.Changed[i] = changed && runs
		keepsEffect := !runs && h.Began && !h.Compensated
		c.Outdated[i] = outdated && keepsEffect
		if s.Kind == dag.StepSignal { // an approval was for the old input, and a retry receives it again
			c.Outdated[i] = h.Succeeded
		}
		if runs && !s.Finally { // a cleanup that gets the new input has corrected nothing
			c.Read = c.Read || changed || gates
		}
	}
	return c, nil
}

// PlanInputChange decides what a retry of j with an input does, or returns nil if that input equals
// the job's. It changes nothing. uncompensated is the job's uncertain.List. Precondition: j may be
// retried.
//
// Refusals: INVALID, TOO_LARGE, CONFLICT (a step may have had an effect or still needs the old
// input, a branch was decided by it, or no step would read the new one).
func PlanInputChange(
	a Ancestry, j *job.Job, input []byte, uncompensated []uncertain.Task,
) (*InputChange, *refusal.Refusal) {
	g, history := j.Plan.Graph, a.History(j)
	c, r := CompareInput(a, j, input, history, g.Rerun(history))
	if c == nil {
		return nil, r
	}
	if r := cmp.Or(mayGetInput(a, j), c.checkDecisions(a, j, history), c.RefuseUnread(j)); r != nil {
		return nil, r
	}
	for i, h := range history {
		if r := c.checkStep(a, j, uint32(i), h, uncompensated); r != nil {
			return nil, r
		}
		// What a task has done so far belongs to the old input, so the task starts over.
		resumesWork := c.Actions[i] == dag.RerunResume && h.Began && !g.Steps[i].Waits()
		if c.Changed[i] && resumesWork {
			c.Actions[i] = dag.RerunRepeat
		}
	}
	return c, nil
}

// mayGetInput rejects a new input for a job whose input belongs to another job.
func mayGetInput(a Ancestry, j *job.Job) *refusal.Refusal {
	if len(j.Opts.UndoOf) > 0 {
		return refusal.New(refusal.CodeConflict,
			"job %s is a compensation, and its input says what to compensate: retry it unchanged", j.ID)
	}
	if p := attachedParent(a, j); p != nil && p.Plan.Steps[j.Opts.ParentStep].Step.Undo != nil {
		return refusal.New(refusal.CodeConflict,
			"job %s is part of job %s, which may have to compensate it with the input that it had: fork that job",
			j.ID, p.ID)
	}
	return nil
}

// forkCommand returns the command that does in a new job what a retry may not. step may be "".
func forkCommand(j *job.Job, step string) string {
	if step != "" {
		step = " --from " + step
	}
	return "`fanfold job fork " + j.ID.String() + step + " --replace -i INPUT`"
}

// checkDecisions keeps the new input from continuing on a branch that only the old one would take.
func (c *InputChange) checkDecisions(a Ancestry, j *job.Job, history []dag.StepHistory) *refusal.Refusal {
	g := j.Plan.Graph
	for _, d := range j.Decisions(a, g, history) {
		if d.Value != nil && !d.Reopened(c.Actions) && c.diff.affects(d.Of) {
			name := g.Step(d.Steps[0]).Name
			return refusal.New(refusal.CodeConflict,
				"the old input has decided whether step %s runs, and a retry keeps that decision: "+
					"%s decides again in a new job", name, forkCommand(j, name))
		}
	}
	return nil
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
		"no step that would run reads what has changed in the input. Step %s reads it, and %s runs that step again",
		c.FirstReader, forkCommand(j, c.FirstReader))
}

// checkStep rejects a change that could repeat the effect of a step, or give its compensation the
// wrong input.
func (c *InputChange) checkStep(
	a Ancestry, j *job.Job, i uint32, h dag.StepHistory, uncompensated []uncertain.Task,
) *refusal.Refusal {
	s := j.Plan.Steps[i].Step
	if c.Outdated[i] && s.Compensable() {
		return refusal.New(refusal.CodeConflict,
			"the input cannot change, because step %s may have to be compensated with the one that it had: "+
				"%s starts a new job with the new one", s.Name, forkCommand(j, c.firstThatRuns(j)))
	}
	repeatsAnyway := s.Finally && c.Actions[i] != dag.RerunResume
	if !c.Changed[i] || repeatsAnyway {
		return nil
	}
	why := PossibleEffect(a, j, i, h, uncompensated)
	if why == "" {
		return nil
	}
	var instead string
	switch {
	case c.Actions[i] != dag.RerunResume || !h.Began:
	case s.Child():
		instead = "If the child job can be retried by itself, give it a new input instead. "
	default:
		instead = "A retry with the old input continues it under the same key. "
	}
	return refusal.New(refusal.CodeConflict,
		"the input cannot change, because step %s may have had an effect: %s. %s"+
			"If you have checked that it may run again under a new key, use %s",
		s.Name, why, instead, forkCommand(j, s.Name))
}

func (c *InputChange) firstThatRuns(j *job.Job) string {
	return j.Plan.Steps[slices.IndexFunc(c.Actions, dag.RerunAction.Runs)].Step.Name
}

// PossibleEffect says why a step may have had an effect that is still in place, or
// returns "" if it has had none. uncompensated is the job's uncertain.List.
func PossibleEffect(a Ancestry, j *job.Job, i uint32, h dag.StepHistory, uncompensated []uncertain.Task) string {
	s, step, ref := &j.Steps[i], j.Plan.Steps[i].Step, j.Ref(i)
	for _, task := range uncompensated {
		if task.Job == j.ID && task.Step == step.Name && task.Key != "" {
			return "it was not compensated (idempotency key " + task.Key + ")"
		}
	}
	switch {
	case !h.Began && s.Marked(job.MarkMayHaveActed):
		return "it has run before an earlier retry, under another idempotency key"
	case !h.Began:
		return ""
	case step.Child():
		return "it has started a child job"
	case step.Waits():
		return ""
	case !step.Single():
		return effectOfItems(a, j, i)
	}
	if journal := job.ReadJournal(a, ref); journal.Count > 0 || journal.Begun != nil || journal.Failing != nil {
		return "its function has begun its journal"
	}
	key := " (idempotency key " + job.IdempotencyKey(ref, step.Name, j.TimesUndone(a, i, step)) + ")"
	switch {
	case h.Compensated:
		return ""
	case s.Saves > 0:
		return "it has saved progress" + key
	case s.OnlyRejected():
		return ""
	case h.Succeeded && !job.DecodeResult(j.ResultOf(a, ref)).Dead:
		return "it has succeeded, and was not compensated" + key
	}
	return "it was not clearly rejected, so a response may have been lost" + key
}

// effectOfItems is PossibleEffect for a map or fold that has begun.
func effectOfItems(a Ancestry, j *job.Job, i uint32) string {
	g := j.Plan.Graph
	if g.Streams(dag.StepID(i)) { // its tasks need the results of its map, which answers for both
		i = uint32(g.Steps[i].Input.StepID())
	}
	stored := a.Get(record.KeyGroup(j.ID, i))
	if stored == nil {
		return ""
	}
	group := job.DecodeGroup(stored)
	emptyFold := g.Steps[i].Kind == dag.StepFold && group.Limit == 0 // it has a task that Next does not count
	if group.Next == 0 && group.Ok+group.Dead == 0 && !emptyFold {
		return ""
	}
	if g.Steps[i].Kind == dag.StepMap && !j.Steps[i].Compensated() {
		return fmt.Sprintf("it has processed a part of its list, and %d of %d items have succeeded. "+
			"Items run again unless the new list leaves them out (`fanfold job attempts %s` shows which have run)", group.Ok, group.Total, j.ID)
	}
	return "it has processed a part of its list"
}

// prepareInput plans a retry with an input. It returns nil for a plain retry.
func prepareInput(t *txn.Tx, j *job.Job, input []byte) (*InputChange, *refusal.Refusal) {
	if len(input) == 0 || !t.Since(meta.VersionRetryInput) {
		return nil, nil
	}
	t.FlushGroups(j)
	c, r := PlanInputChange(t, j, input, uncertain.List(t, j, j.Plan.Graph))
	if c == nil {
		return nil, r
	}
	t.Spend(c.diff.compared / txn.PickBytesPerCost)
	c.stored = job.Value{Inline: input}
	if j.Opts.ForkTakes {
		c.stored, r = forkInput(t, j, c.stored)
	}
	return c, r
}

// replaceInput gives the new input to a job whose steps are prepared, and have not started.
func (c *InputChange) replaceInput(t *txn.Tx, j *job.Job) {
	for i, changed := range c.Changed {
		// An input from `job change --step` would hide the correction.
		if key := job.KeyInputOverride(j.ID, uint32(i)); changed && j.InputChanged && t.Get(key) != nil {
			t.Del(key)
		}
	}
	j.InputChanged = true
	j.Memo = nil
	payload.ReplaceInput(t, j, c.stored)
	payload.CloseLists(t, j)
}
