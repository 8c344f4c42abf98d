package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// The types of the errors with which the cluster rejects a value.
const (
	badCondition = "fanfold.BadCondition"
	badDate      = "fanfold.BadDate"
	badAgain     = "fanfold.BadAgain"
)

// rejectsSameValue notes a job that has failed on a condition or start time which the cluster could
// not evaluate, if the retry keeps that value. A deploy cannot fix such a job.
func (w *effectsWalk) rejectsSameValue(j *job.Job, actions []dag.RerunAction) {
	if j.State != record.JobFailure || !j.Failed || (w.changesInput && j.ID != w.asked) {
		return
	}
	step := &j.Plan.Graph.Steps[j.FailedAt.Step]
	value := w.v.rejectedValue(j)
	rejecter := j
	switch action := actions[j.FailedAt.Step]; {
	case value != nil || !step.Child():
	case action == dag.RerunReset:
		value = &step.Input
		rejecter = w.rejecterOfInput(j)
	case action == dag.RerunResume:
		if c := w.rejectingChild(j); c != nil { // the walk may take one child of a map for all
			w.rejectsSameValue(c, c.Plan.Graph.Rerun(w.family.History(c)))
		}
	}
	if value == nil || rejecter == nil {
		return
	}
	from := originsOf(j, value)
	changes := from.input && w.changesInput
	value.EachStep(func(i dag.StepID) { changes = changes || actions[i].Runs() })
	if changes {
		return
	}
	warning := fmt.Sprintf("this retry keeps the value that %s%s could not evaluate, so it fails there again",
		w.v.evaluator(rejecter), w.of(rejecter))
	w.failsAgain.add(maxEffectsNamed, warning+w.advice(j, step, from))
}

// rejecterOfInput returns the descendant that has failed j because it could not evaluate a part of
// the input that j passes down, or nil. A new job in its place fails likewise.
func (w *effectsWalk) rejecterOfInput(j *job.Job) *job.Job {
	for { // the walk's budget limits the depth
		j = w.rejectingChild(j)
		if j == nil || job.ReadRunInfo(w.v.Disk, j.ID).Number > 0 { // a later run has an input of its own
			return nil
		}
		if value := w.v.rejectedValue(j); value != nil {
			if readsResults(value) {
				return nil
			}
			return j
		}
		if step := &j.Plan.Graph.Steps[j.FailedAt.Step]; !step.Child() || readsResults(&step.Input) {
			return nil
		}
	}
}

// maxChildrenSearched limits the search for the child that has failed a map.
const maxChildrenSearched = 10_000

// rejectingChild returns the child that has failed j, if a value that could not be evaluated is the
// root cause. Otherwise it returns nil.
func (w *effectsWalk) rejectingChild(j *job.Job) (c *job.Job) {
	failure := w.v.taskError(j.Plan.Graph, j.FailedAt)
	if failure == nil || !slices.Contains([]string{badCondition, badDate, badAgain}, failure.Err.GetCause()) {
		return nil
	}
	left := maxChildrenSearched
	prefix := record.KeyChild(j.Ref(j.FailedAt.Step))
	w.v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(_, link []byte) bool {
		left--
		_, state, _ := w.v.Disk.JobHead(record.JobID(link))
		if tolerated := len(link) > len(j.ID); tolerated || state != record.JobFailure {
			return left > 0
		}
		c = w.family.Job(record.JobID(link))
		return false
	})
	if c == nil || !c.Failed {
		return nil
	}
	return c
}

func readsResults(e *dag.Expr) (yes bool) {
	e.EachStep(func(dag.StepID) { yes = true })
	return yes
}

// rejectedValue returns the condition's value or the start time whose evaluation has failed a job,
// or nil if the job has failed for another reason.
func (v View) rejectedValue(j *job.Job) *dag.Expr {
	g := j.Plan.Graph
	if !g.Chooses() && g.Again == nil && g.Steps[j.FailedAt.Step].Until == nil {
		return nil // without a read
	}
	step := &g.Steps[j.FailedAt.Step]
	failure := v.taskError(g, j.FailedAt)
	var conditions []dag.Condition
	switch {
	case failure == nil:
	case failure.Err.GetType() == badDate:
		return step.Until
	case failure.Err.GetType() == badCondition:
		conditions = step.When
	case failure.Err.GetType() == badAgain && g.Again != nil:
		conditions = g.Again.When
	}
	// A step in nested branches has several conditions. The stored text, which never changes, names
	// the value, and that saves reading a large result again.
	for i := range conditions {
		name := conditions[i].Of.String()
		message := failure.Err.GetMessage()
		if strings.Contains(message, ": the value of "+name+": ") || strings.Contains(message, ": "+name+" is ") {
			return &conditions[i].Of
		}
	}
	return nil
}

// evaluator names what has failed a job that has a rejectedValue.
func (v View) evaluator(j *job.Job) string {
	if v.failedInLoop(j) {
		return "the continue-as-new"
	}
	return "step " + v.taskError(j.Plan.Graph, j.FailedAt).Step
}

// failedInLoop reports whether the condition of its continue-as-new has failed a job.
func (v View) failedInLoop(j *job.Job) bool {
	failure := v.taskError(j.Plan.Graph, j.FailedAt)
	return failure != nil && failure.Err.GetType() == badAgain
}

// origins says what a user would have to replace in order to change a value.
type origins struct {
	input   bool
	results []string // by step name
}

func originsOf(j *job.Job, value *dag.Expr) (from origins) {
	var visit func(source *dag.Expr, path []string)
	visit = func(source *dag.Expr, path []string) {
		switch {
		case source.Op == dag.OpStep && j.Steps[source.StepID()].State != record.TaskSkipped:
			from.results = append(from.results, source.Step)
		case source.Op == dag.OpInput && j.Opts.GetForkTakes() && len(path) > 1 && path[0] == dag.ForkSteps:
			from.results = append(from.results, path[1]) // a fork has the reused results in its input
		case source.Op == dag.OpInput:
			from.input = true
		case source.Of != nil:
			source.Of.Sources(nil, visit)
		}
		for i := range source.Fields {
			source.Fields[i].Of.Sources(nil, visit)
		}
	}
	value.Sources(nil, visit)
	slices.Sort(from.results)
	from.results = slices.Compact(from.results)
	return from
}

// advice returns the end of a sentence about how to replace the value that a failed step of j
// reads. It returns "" if no single command does that.
func (w *effectsWalk) advice(j *job.Job, step *dag.Step, from origins) string {
	place, isChild := j.PlaceInParent()
	switch {
	case from.input && len(from.results) > 0:
		return ""
	case from.input && w.v.failedInLoop(j): // a repair is rejected if only the loop reads the input
		return ""
	case from.input && manage.MayRetryChild(w.family, j) != nil:
		return w.adviceForParent(place)
	case from.input:
		return ": to correct the input, run " + jobCommand(j.Namespace, "retry", j.ID, "--input", "JSON")
	case len(from.results) != 1:
		return ""
	case isChild: // its parent would not get the result of a fork
		return ""
	case j.Plan.Graph.Again != nil: // such a job cannot be forked from a step
		return fmt.Sprintf(": to get a new result, fix the task of step %s and repeat this run with %s",
			from.results[0], jobCommand(j.Namespace, "fork", j.ID))
	}
	return ": to correct the result, run " +
		jobCommand(j.Namespace, "fork", j.ID, "--from", step.Name, "--result", from.results[0]+"=JSON")
}

// adviceForParent is advice for the input of a child that only its parent may retry.
func (w *effectsWalk) adviceForParent(place record.TaskRef) string {
	parent := w.family.Job(place.Job)
	if parent == nil || parent.State != record.JobFailure {
		return ""
	}
	step := &parent.Plan.Graph.Steps[place.Step]
	if !step.Child() { // a function has computed the input
		return ""
	}
	return w.advice(parent, step, originsOf(parent, &step.Input))
}
