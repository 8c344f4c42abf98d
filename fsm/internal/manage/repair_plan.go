package manage

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MaxNoEffect limits the steps for which one repair has an operator's word.
const MaxNoEffect = 1000

// RepairPlan is what a repair does. The retry and its dry run share it.
type RepairPlan struct {
	Change   *InputChange // for the job that was asked for
	Warnings []string

	pending   []pendingRepair // for that job, and then for each ancestor that resumes it
	confirmed []Effect        // what the operator has ruled out
	examined  int
}

// hasSettled reports whether the operator has ruled out an effect for the repair. p may be nil.
func (p *RepairPlan) hasSettled(e Effect) bool {
	return p != nil && !e.Certain && slices.ContainsFunc(p.confirmed, func(settled Effect) bool {
		return settled.job.ID == e.job.ID && settled.step == e.step && settled.entry == e.entry
	})
}

// changeOf returns what the repair changes in j, or nil. p may be nil.
func (p *RepairPlan) changeOf(j *job.Job) *InputChange {
	if p == nil || p.pending[0].job.ID != j.ID {
		return nil
	}
	return p.Change
}

// correction is the new input of one job of a family.
type correction struct {
	input   []byte // nil if there is none
	step    string // the step that gets it; "" stands for the job
	unknown bool   // instead of input: it may be anything
}

func (c correction) exists() bool { return c.unknown || len(c.input) > 0 }

// planner follows a repair through a family. It changes nothing.
type planner struct {
	effectsReader
	top   *job.Job // the job that labels start from
	asked job.Repair
	// resuming is set when a job plans its part of an accepted repair. It is too late then to reject an
	// input that only corrects nothing.
	resuming bool
	planned  record.JobID // a descendant whose own repair is planned separately

	succeeded       map[string]bool // for each label that was seen
	open, confirmed []Effect
	optional        []Effect // handled failures that stay, unless the operator names them
	warnings        []string
	better          *repairTarget // where the correction belongs, if it does not reach the failed step
}

func newPlanner(a Records, j *job.Job, asked job.Repair) *planner {
	return &planner{effectsReader: newEffectsReader(a), top: j, asked: asked, succeeded: map[string]bool{}}
}

// RepairRoot returns the job that a repair of j retries. The correction of a child's step resumes the
// ancestors that have failed with the child, which could not get that input in any other way.
func RepairRoot(a Ancestry, j *job.Job, asked job.Repair) (*job.Job, *refusal.Refusal) {
	plan, r := resumeAncestors(a, j, asked)
	return plan.Root, r
}

func resumeAncestors(a Ancestry, j *job.Job, asked job.Repair) (*Rewind, *refusal.Refusal) {
	plan := &Rewind{Cuts: []Cut{{Job: j}}, Root: j}
	if r := j.MayRetry(); r != nil || asked.Step == "" {
		return plan, r
	}
	for p := attachedParent(a, j); p != nil && p.State.Ended(); p = attachedParent(a, p) {
		if r := plan.resumeThrough(a, p); r != nil {
			return plan, r
		}
	}
	return plan, nil
}

// PlanRepair decides what a repair of j does. The plan is never nil. Precondition: the job from
// RepairRoot may be retried.
//
// Refusals: INVALID, TOO_LARGE, NOT_FOUND (a step), CONFLICT (a step may have had an effect or still
// needs the old input, a branch was decided by it, or no step would read the new one).
func PlanRepair(a Records, j *job.Job, asked job.Repair) (*RepairPlan, *refusal.Refusal) {
	plan := new(RepairPlan)
	if r := checkRepair(asked); r != nil {
		return plan, r
	}
	p := newPlanner(a, j, asked)
	own, r := p.addressRun(asked)
	if r == nil {
		plan.Change, r = p.run(correction{input: own.Input, step: own.Step})
	}
	plan.pending = []pendingRepair{{j, own}}
	if r == nil {
		r = p.addAncestors(plan)
	}
	plan.examined = maxExamined - p.left
	plan.confirmed = p.confirmed
	if r = cmp.Or(r, p.checkLabels()); r != nil {
		return plan, r
	}
	if r = p.refuseOpen(); r != nil {
		return plan, r
	}
	plan.Warnings = append(p.warnings, p.closingWarnings()...)
	return plan, nil
}

func checkRepair(asked job.Repair) *refusal.Refusal {
	switch {
	case len(asked.NoEffect) > MaxNoEffect:
		return refusal.New(refusal.CodeTooLarge, "a retry can name %d steps that have had no effect", MaxNoEffect)
	case len(asked.Input) > 0:
		return checkInput(asked.Input)
	case asked.Step != "":
		return refusal.New(refusal.CodeInvalid, "the retry names step %.100q, but has no input for it", asked.Step)
	}
	return nil
}

// addAncestors plans for the ancestors that resume the planner's job. A function that has handled the
// failure of its call would only replay that failure, so its repair names the call.
func (p *planner) addAncestors(plan *RepairPlan) *refusal.Refusal {
	resumed, _ := resumeAncestors(p.a, p.top, p.asked) // RepairRoot has reported a refusal
	for child := p.top; child.ID != resumed.Root.ID; {
		parent := attachedParent(p.a, child)
		var repair job.Repair
		if slices.ContainsFunc(resumed.Cuts, func(cut Cut) bool { return cut.Job.ID == parent.ID }) {
			at, _ := child.PlaceInParent()
			call := Effect{job: parent, step: at.Step}
			call.Label = entryLabel("", parent, at.Step, job.ReadEntry(p.a, parent.Ref(at.Step), at.Shard))
			repair.NoEffect = []string{call.Answer()}
			caller := newPlanner(p.a, parent, repair)
			caller.planned = child.ID
			if _, r := caller.run(correction{}); r != nil || len(caller.open) > 0 {
				return cmp.Or(r, caller.refuseOpen())
			}
			p.open = append(p.open, p.confirm(caller.confirmed)...) // the operator has yet to vouch for those
		}
		plan.pending = append(plan.pending, pendingRepair{parent, repair})
		child = parent
	}
	return nil
}

// planResumption plans the part of an accepted repair that concerns j. It returns nil for a plain retry.
func planResumption(t *txn.Tx, j *job.Job, repair job.Repair) (*InputChange, *refusal.Refusal) {
	if len(repair.Input) == 0 && len(repair.NoEffect) == 0 {
		return nil, nil
	}
	p := newPlanner(t, j, repair)
	p.resuming = true
	c, r := p.run(correction{input: repair.Input, step: repair.Step})
	t.Spend((maxExamined - p.left) * txn.KeyCost)
	if r = cmp.Or(r, p.refuseOpen()); r != nil {
		return nil, r
	}
	return c, nil
}

// run plans the repair of the planner's job.
func (p *planner) run(fix correction) (*InputChange, *refusal.Refusal) {
	c, r := p.job(p.top, scope{sameKeys: true}, fix)
	if r == nil && p.left < 0 {
		r = refusal.New(refusal.CodeTooLarge,
			"job %s has too many child jobs to rule out their effects: retry the failed ones with new inputs", p.top.ID)
	}
	return c, r
}

// job plans the repair of j, which is the planner's job or a descendant that keeps its ID.
func (p *planner) job(j *job.Job, in scope, fix correction) (*InputChange, *refusal.Refusal) {
	g, history := j.Plan.Graph, p.a.History(j)
	p.left -= len(history)
	c := &InputChange{Actions: g.Rerun(history), journals: make([]*job.JournalRepair, g.Len())}
	if r := p.correct(c, j, fix); r != nil {
		return nil, r
	}
	c.trace(p.a, j, history, func(i uint32) bool { return p.hasContinued(j, i) && c.Actions[i] != dag.RerunReset })
	if c.diff != nil || c.corrected != nil {
		if r := p.checkChange(c, j, history); r != nil {
			return nil, r
		}
	}
	for i, h := range history {
		if r := p.step(c, j, uint32(i), h, in); r != nil {
			return nil, r
		}
	}
	p.warnOfOldData(c, j)
	p.warnOfKeptInChild(c, j, in)
	return c, nil
}

// correct puts a correction into c, unless it changes nothing.
func (p *planner) correct(c *InputChange, j *job.Job, fix correction) *refusal.Refusal {
	switch {
	case !fix.exists():
	case fix.step != "":
		return p.correctStep(c, j, fix)
	case fix.unknown:
		c.diff = anyInputDiff()
	default:
		if diff := newInputDiff(p.a, j, fix.input); diff.affects(new(dag.Input())) {
			c.diff = diff
		}
	}
	return nil
}

// checkChange applies the rules that concern the graph as a whole.
func (p *planner) checkChange(c *InputChange, j *job.Job, history []dag.StepHistory) *refusal.Refusal {
	if j == p.top && !p.resuming {
		if r := mayGetInput(p.a, j); r != nil {
			return r
		}
	}
	if i, found := c.decidedStep(p.a, j, history); found {
		r := refusal.New(refusal.CodeConflict, keepsDecision, j.Plan.Graph.Step(i).Name)
		return p.adviseFork(r, j, i, history)
	}
	// A child that was only canceled, because a sibling failed, is not what the operator is correcting.
	isMeant := j == p.top || j.State == record.JobFailure
	if p.resuming || !isMeant || c.corrected != nil {
		return nil
	}
	return p.checkReach(c, j, history)
}

// step plans for step i of j.
func (p *planner) step(c *InputChange, j *job.Job, i uint32, h dag.StepHistory, in scope) *refusal.Refusal {
	s, action := j.Plan.Steps[i].Step, c.Actions[i]
	p.succeeded[in.label(j, i)] = hasSucceeded(p.a, j, i, h)
	if c.Outdated[i] && p.compensatesWithInput(j, i) {
		first := dag.StepID(slices.IndexFunc(c.Actions, dag.RerunAction.Runs))
		return p.adviseFork(refusal.New(refusal.CodeConflict, needsOldInput, s.Name), j, first, p.a.History(j))
	}
	repeatsAnyway := s.Finally && action != dag.RerunResume
	changed := c.Changed[i] && !repeatsAnyway
	switch {
	case !action.Runs():
		return nil
	case s.Function() && action != dag.RerunReset:
		return p.function(c, j, i, in, changed)
	case !changed && len(p.asked.NoEffect) == 0:
		return nil
	}
	if child := p.child(j.Ref(i)); child != nil && s.Kind == dag.StepJob && action == dag.RerunResume {
		if fix, known := p.inputOfStep(c, j, i); known || !changed {
			return p.resumeChild(c, child, scope{prefix: in.label(j, i), sameKeys: in.sameKeys}, fix)
		}
	}
	in.sameKeys = in.sameKeys && action == dag.RerunResume
	if !changed && action == dag.RerunResume && p.a.Since(meta.VersionAnswers) && j.AtMostOnce(j.Ref(i)) {
		p.confirm(p.ofResumed(j, i, h, in))
		return nil
	}
	effects := p.ofStep(j, i, h, in)
	if !changed {
		p.confirm(effects)
		return nil
	}
	if r := cmp.Or(p.refuseItems(j, i, in, effects), p.ruleOut(j, effects)); r != nil {
		return r
	}
	if s.Kind != dag.StepSignal && s.Kind != dag.StepSome {
		c.startOver(i, h)
	}
	return nil
}

// compensatesWithInput reports whether a step that keeps its result would need its old input again if
// the job were compensated. A function replays with it.
func (p *planner) compensatesWithInput(j *job.Job, i uint32) bool {
	s := j.Plan.Steps[i].Step
	return s.Undo != nil || (s.Function() && job.ReadJournal(p.a, j.Ref(i)).Undoable > 0)
}

// resumeChild plans for a child job that keeps its ID, and notes the repair that it will get.
func (p *planner) resumeChild(c *InputChange, child *job.Job, in scope, fix correction) *refusal.Refusal {
	hasOwnRepair := child.ID == p.planned || child.PendingRepair(p.a).Step != ""
	if hasOwnRepair || !NeedsResuming(p.a, child) {
		return nil
	}
	if _, r := p.job(child, in, fix); r != nil {
		return r
	}
	repair := job.Repair{Input: fix.input}
	for _, label := range p.asked.NoEffect {
		if rest, below := strings.CutPrefix(label, in.prefix+"/"); below {
			repair.NoEffect = append(repair.NoEffect, rest)
		} else if answers(label, in.prefix) && len(child.Steps) == 1 {
			repair.NoEffect = append(repair.NoEffect, child.Plan.Steps[0].Step.Name+label[len(in.prefix):])
		}
	}
	if len(repair.Input) > 0 || len(repair.NoEffect) > 0 {
		c.children = append(c.children, pendingRepair{child, repair})
	}
	return nil
}

// inputOfStep returns the correction that reaches step i. known is false if that cannot be told before
// other steps have run, or if it is too large.
func (p *planner) inputOfStep(c *InputChange, j *job.Job, i uint32) (fix correction, known bool) {
	s := j.Plan.Steps[i].Step
	switch {
	case !c.Changed[i]:
		return fix, true
	case s == c.corrected:
		return correction{input: c.stepInput, unknown: c.stepInput == nil}, true
	case c.runningSource(s) != dag.NoStep:
		return fix, false
	case c.diff.unknown:
		return correction{unknown: true}, true
	}
	w := &job.CappedBuffer{Max: job.MaxInline}
	if dag.Render(w, &s.Input, c.diff.new) != nil {
		return fix, false
	}
	return correction{input: bytes.Clone(w.Buf)}, true
}

// runningSource returns a step that runs and whose result s reads, or dag.NoStep.
func (c *InputChange) runningSource(s *dag.Step) dag.StepID {
	found := dag.NoStep
	s.Input.EachStep(func(d dag.StepID) {
		if c.Actions[d].Runs() {
			found = min(found, d)
		}
	})
	return found
}

// confirm collects the effects that the operator has ruled out, and returns the others.
func (p *planner) confirm(effects []Effect) (rest []Effect) {
	for _, e := range effects {
		p.succeeded[e.Label] = p.succeeded[e.Label] || e.Certain
		if e.mayBeAbsent() && slices.Contains(p.asked.NoEffect, e.Answer()) {
			p.confirmed = append(p.confirmed, e)
		} else if !p.leavesToWalk(e) {
			rest = append(rest, e)
		}
	}
	return rest
}

// leavesToWalk reports whether the operator has accepted that an effect runs again. FindRepeats then checks
// that the answer applies.
func (p *planner) leavesToWalk(e Effect) bool {
	given := withoutEpochs(p.asked.Answers)
	return !e.isCheck && (e.repeatsBy(given) || (e.entry == 0 && e.job.ID == p.top.ID && covers(given.SameKey, e.Label)))
}

// ruleOut rejects work of j that would certainly be done twice, and collects what may be.
func (p *planner) ruleOut(j *job.Job, effects []Effect) *refusal.Refusal {
	for _, e := range p.confirm(effects) {
		if e.Certain {
			return p.refuseRepetition(j, e)
		}
		if e.isPartial {
			e.mayKeepKey = e.job.ID == p.top.ID && !e.isAtMostOnce()
			return Questions{Open: []Effect{e}}.Refusal("retry", p.top)
		}
		p.open = append(p.open, e)
	}
	return nil
}

// checkLabels rejects an operator's word on a step that does not exist, or that has succeeded.
func (p *planner) checkLabels() *refusal.Refusal {
	for _, label := range p.asked.NoEffect {
		succeeded, seen := p.succeeded[label]
		if at := strings.LastIndexByte(label, '@'); !seen && at >= 0 && answers(label, label[:at]) {
			succeeded, seen = p.succeeded[label[:at]]
		}
		switch {
		case !seen:
			return refusal.New(refusal.CodeNotFound, "job %s has no step %.100q that the retry would run again: "+
				"leave it out, and the retry names the steps to look up", p.top.ID, label)
		case succeeded:
			return refusal.New(refusal.CodeConflict, "step %s has succeeded, so it has had its effect", label)
		}
	}
	return nil
}
