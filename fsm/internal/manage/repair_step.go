package manage

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// In a chain, the wrong postcode has passed through the result of the payment, which a retry keeps. No
// input of the job reaches the step that has failed. So a repair may give one step its own input. The
// same holds for a function that has continued as new, whose input is the first entry of its journal.

// correctStep puts the correction of one step into c, unless it changes nothing.
func (p *planner) correctStep(c *InputChange, j *job.Job, fix correction) *refusal.Refusal {
	i, r := findStep(j, fix.step)
	if r != nil && len(j.Plan.Graph.FunctionSteps()) > 0 {
		r.Message += ", and the entries of a function cannot have their own inputs" + p.adviseOnChild(j)
	}
	if r == nil {
		r = p.mayCorrectStep(c, j, i)
	}
	if r != nil {
		return r
	}
	present := p.presentInput(j, i)
	if !fix.unknown && !p.resuming && isEncoded(present) && !isEncoded(fix.input) {
		return refusal.New(refusal.CodeInvalid, "the application encodes the values of job %s, and this input would "+
			"be stored as plain text: correct the step from a client that has the codec, with Client.Repair", j.ID)
	}
	if fix.unknown || !sameJSON(present, fix.input) {
		c.corrected = j.Plan.Steps[i].Step
		c.stepInput = fix.input
	}
	return nil
}

func isEncoded(doc []byte) bool { return bytes.Contains(doc, []byte(dag.EncodedMark)) }

func (p *planner) mayCorrectStep(c *InputChange, j *job.Job, i uint32) *refusal.Refusal {
	s := j.Plan.Steps[i].Step
	conflict := func(format string, args ...any) *refusal.Refusal {
		return refusal.New(refusal.CodeConflict, "step "+s.Name+" cannot have its own input, because "+format, args...)
	}
	source := c.runningSource(s)
	switch {
	case s.Kind == dag.StepMap:
		return p.adviseOnItem(conflict("it is a map"), j, i)
	case !isCorrectable(s):
		return conflict("it is not a single task")
	case !c.Actions[i].Runs():
		return conflict("the retry does not run it")
	case p.hasContinued(j, i) && c.Actions[i] != dag.RerunReset:
		return nil
	case source != dag.NoStep:
		r := conflict("it reads the result of step %s, which runs again", j.Plan.Graph.Step(source).Name)
		return p.adviseTarget(r, c.targetFor(j, i))
	case !readsResult(j, s):
		return p.adviseTarget(conflict("it reads no earlier result"), repairTarget{job: j})
	}
	return nil
}

func isCorrectable(s *dag.Step) bool { return s.Kind == dag.StepTask || s.Kind == dag.StepJob }

// readsResult reports whether the input of s has a result: of another step, or one that a fork reuses.
func readsResult(j *job.Job, s *dag.Step) (reads bool) {
	s.Input.EachStep(func(dag.StepID) { reads = true })
	return reads || (j.Opts.ForkTakes && s.Reads(dag.OpInput) && !s.ReadsForkInput())
}

func (p *planner) hasContinued(j *job.Job, i uint32) bool {
	return j.Plan.Steps[i].Step.Function() && job.ReadJournal(p.a, j.Ref(i)).Run > 0
}

// presentInput returns the input with which a single step would run again, or nil if it is too large.
func (p *planner) presentInput(j *job.Job, i uint32) []byte {
	src := job.Source{InlineValues: j.InlineValues, R: p.a, ID: j.ID, Graph: j.Plan.Graph}
	if p.hasContinued(j, i) {
		value := job.ReadEntry(p.a, j.Ref(i), 1).Value
		if value.Size() > maxCompared {
			return nil
		}
		doc, _ := job.ReadAll(src.Value(value)) // an unreadable input differs from any other
		return doc
	}
	return p.graphInput(j, i)
}

// graphInput returns the input that the graph gives a single step, or nil if it is too large.
func (p *planner) graphInput(j *job.Job, i uint32) []byte {
	src := job.Source{InlineValues: j.InlineValues, R: p.a, ID: j.ID, Graph: j.Plan.Graph}
	w := &job.CappedBuffer{Max: maxCompared}
	if src.WriteTaskInput(w, j.Ref(i), nil) != nil {
		return nil
	}
	return w.Buf
}

// repairTarget is an input that an operator can correct: that of a job, or of one of its steps.
type repairTarget struct {
	job  *job.Job
	step string
}

// targetFor returns the input through which a correction reaches step i.
func (c *InputChange) targetFor(j *job.Job, i uint32) repairTarget {
	s := j.Plan.Steps[i].Step
	for source := c.runningSource(s); source != dag.NoStep; source = c.runningSource(s) {
		s = j.Plan.Graph.Step(source)
	}
	if isCorrectable(s) && readsResult(j, s) {
		return repairTarget{job: j, step: s.Name}
	}
	return repairTarget{job: j}
}

// stoppedAt returns the step that a repair of j is most likely about. ok is false if no step runs.
func (c *InputChange) stoppedAt(j *job.Job) (i uint32, ok bool) {
	if j.Failed && c.Actions[j.FailedAt.Step].Runs() {
		return j.FailedAt.Step, true
	}
	first := slices.IndexFunc(c.Actions, dag.RerunAction.Runs)
	return uint32(max(first, 0)), first >= 0
}

// checkReach rejects an input of j that corrects nothing, and warns of one that misses the failed step.
func (p *planner) checkReach(c *InputChange, j *job.Job, history []dag.StepHistory) *refusal.Refusal {
	unread := c.RefuseUnread(j)
	i, ok := c.stoppedAt(j)
	if !ok || c.Changed[i] {
		return unread
	}
	name := j.Plan.Steps[i].Step.Name
	target := c.targetFor(j, i)
	why := "it does not reach step " + name + ", whose input comes from an earlier result"
	if p.hasContinued(j, i) {
		target.step = name
		why = "it does not reach function " + name + ", which has continued as new"
	}
	switch {
	case target.step == "" && unread != nil && !j.Plan.Steps[i].Step.Single():
		return p.adviseOnItem(unread, j, i)
	case target.step == "" && unread != nil && c.FirstReader != "":
		reader, _ := j.Plan.Graph.Lookup(c.FirstReader)
		return p.adviseFork(unread, j, reader, history)
	case target.step == "":
		return unread
	}
	p.better = &target
	if unread != nil {
		r := refusal.New(refusal.CodeConflict, "the input cannot repair job %s, because %s", j.ID, why)
		return p.adviseTarget(r, target)
	}
	p.warn("the new input may not suffice, because " + why + ". If it fails again, run " + target.command(nil))
	return nil
}

// warnOfOldData names the steps that still read what the operator has corrected for another one.
func (p *planner) warnOfOldData(c *InputChange, j *job.Job) {
	if c.corrected == nil {
		return
	}
	sources := map[dag.StepID]bool{}
	c.corrected.Input.EachStep(func(d dag.StepID) { sources[d] = true })
	var readers []string
	for i, sp := range j.Plan.Steps {
		readsOld := sp.Step.Reads(dag.OpInput)
		sp.Step.Input.EachStep(func(d dag.StepID) { readsOld = readsOld || sources[d] })
		if readsOld && c.Actions[i].Runs() && sp.Step != c.corrected {
			readers = append(readers, sp.Step.Name)
		}
	}
	if len(readers) > 0 {
		p.warn("only step " + c.corrected.Name + " gets the correction, and these steps still read the old data: " +
			strings.Join(firstFew(readers), ", "))
	}
}

// ReplacesJobInput reports whether the input of a retry that names step, which may be "", becomes
// the input of j. Otherwise it goes to one step, or to the current run of a function.
func ReplacesJobInput(a Ancestry, j *job.Job, step string) bool {
	if !a.Since(meta.VersionRepair) {
		return true
	}
	return step == "" && (len(j.Steps) != 1 || job.ReadJournal(a, j.Ref(0)).Run == 0)
}
