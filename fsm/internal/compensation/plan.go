package compensation

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// scope is what a compensation job covers. The zero value is the whole job.
type scope struct {
	steps         []bool // by step; nil: all steps, and then the finally steps
	uncertainOnly bool   // the tasks that have succeeded are left out
	// from is where an earlier page of the same compensation has stopped, or nil.
	from *job.CompensationPage
}

func (s scope) partial() bool { return s.steps != nil }

func (s scope) covers(step int) bool { return s.steps == nil || s.steps[step] }

// lastStep returns the step with which a compensation job begins, or -1 if it has only finally steps.
func (s scope) lastStep(t *txn.Tx, j *job.Job) int {
	switch {
	case s.from != nil:
		return int(s.from.Step)
	case uncertaineffect.KeepsEffects(t, j):
		return -1
	}
	return len(j.Steps) - 1
}

// plan returns the graph and the input of a compensation job. The graph is nil if there is nothing
// to do. next is not nil if the job is only one page of the compensation.
//
// The graph is a chain in the reverse order of the job's steps, followed by the job's finally
// steps. Each step has the name of the original step.
func plan(t *txn.Tx, j *job.Job, of scope) (graph *dag.Graph, input []byte, next *job.CompensationPage, err error) {
	b := dag.NewBuilder(refusal.Truncate(j.Plan.Graph.Name, dag.MaxName-len(job.CompensationSuffix)) + job.CompensationSuffix)
	doc := &jsonList{}
	last := []string(nil)
	for i := of.lastStep(t, j); i >= 0 && err == nil && next == nil; i-- {
		s := j.Plan.Steps[i].Step
		if !s.Compensable() || j.Steps[i].Compensated() || !of.covers(i) {
			continue
		}
		if s.Function() {
			last, next, err = addFunction(t, j, uint32(i), of, b, doc, last)
			continue
		}
		added := false
		switch {
		case s.Child():
			added, err = addChildren(t, j, uint32(i), doc)
		case s.Kind == dag.StepMap:
			added, err = addItems(t, j, uint32(i), of, doc)
		default:
			added, err = addTask(t, j, uint32(i), doc)
		}
		if added {
			addCompensation(b, s, doc.last(), last)
			last = []string{s.Name}
		}
	}
	if err == nil && next == nil && !of.partial() {
		err = addFinally(t, j, b, doc, last)
	}
	if err != nil || doc.n == 0 {
		return nil, nil, nil, err
	}
	b.Output(dag.Const([]byte("null")))
	graph, err = b.Build()
	return graph, append(doc.Bytes(), ']'), next, t.GraphError(err)
}

// addCompensation adds the step that compensates s.
func addCompensation(b *dag.Builder, s *dag.Step, input dag.Expr, after []string) {
	if s.Child() {
		b.Compensate(s.Name, dag.Step{Task: s.Name, Input: input, After: after, Options: dag.Options{Queue: s.Options.Queue}})
		return
	}
	step := dag.Step{Task: s.Undo.Task, Types: s.Undo.Types, Options: s.Undo.Options, Input: input, After: after}
	if s.Kind == dag.StepMap {
		step.Options.RunAll = true // one item that cannot be compensated must not stop the others
		b.Map(s.Name, step)
	} else {
		b.Task(s.Name, step)
	}
}

// addFinally adds the finally steps that the job did not get to run.
func addFinally(t *txn.Tx, j *job.Job, b *dag.Builder, doc *jsonList, after []string) error {
	steps := j.Plan.Graph.FinallySteps()
	if len(steps) == 0 || j.State == record.JobSuccess || !workflow.HasBegunOrFailed(t, j) {
		return nil
	}
	for _, i := range steps {
		if !workflow.FinallyDue(t, j, uint32(i)) {
			continue
		}
		in, err := payload.InputDoc(t, j, uint32(i), job.MaxBlob)
		if errors.Is(err, io.ErrShortBuffer) || doc.Len()+len(in)+2 > job.MaxBlob {
			return errTooLarge
		}
		if err != nil {
			return err
		}
		doc.open()
		doc.Write(in)
		s := j.Plan.Graph.Step(i)
		b.Task(s.Name, dag.Step{Task: s.Task, Types: s.Types, Options: s.Options, Input: doc.last(), After: after})
	}
	return nil
}

// jsonList builds a JSON array, such as the input of a compensation job, which has one element for
// each step. The caller writes the closing bracket.
type jsonList struct {
	bytes.Buffer
	n int // number of elements
}

var errTooLarge = fmt.Errorf("what there is to undo has more than %d MiB: undo it by hand, and have tasks return references to what is large",
	job.MaxBlob>>20)

// open starts the next element.
func (d *jsonList) open() {
	d.n++
	d.WriteByte("[,"[min(d.n-1, 1)])
}

// last returns the expression that selects the latest element from the job's input.
func (d *jsonList) last() dag.Expr { return dag.Pick(dag.Input(), "/"+strconv.Itoa(d.n-1)) }

// writeTask writes the input of a compensating task: the original task's input, result and
// idempotency key. The result (out) is nil if it is unknown whether that task had an effect.
func (d *jsonList) writeTask(in, out []byte, key string) error {
	if d.Len()+len(in)+len(out)+len(key)+64 > job.MaxBlob {
		return errTooLarge
	}
	d.WriteString(`{"in":`)
	d.Write(in)
	if out != nil {
		d.WriteString(`,"out":`)
		d.Write(out)
	}
	name, err := portable.Marshal(key)
	d.WriteString(`,"key":`)
	d.Write(name)
	d.WriteByte('}')
	return err
}

// addTask appends the compensation input of a plain step to doc, if the step may have had an
// effect.
func addTask(t *txn.Tx, j *job.Job, i uint32, doc *jsonList) (began bool, err error) {
	ref := j.Ref(i)
	effect, known := workflow.HadEffect(t, j, ref)
	if !effect {
		return false, nil
	}
	in, err := payload.InputDoc(t, j, i, job.MaxBlob)
	if errors.Is(err, io.ErrShortBuffer) {
		err = errTooLarge
	}
	if err != nil {
		return true, err
	}
	doc.open()
	return true, writeUndoInput(t, j, ref, j.TimesUndone(t, i, j.Plan.Steps[i].Step), in, known, doc)
}

func writeUndoInput(t *txn.Tx, j *job.Job, ref record.TaskRef, undone uint32, in []byte, known bool, doc *jsonList) (err error) {
	var out []byte
	if known {
		if out, err = payload.ResultDoc(t, j, ref); err != nil {
			return err
		}
	}
	return doc.writeTask(in, out, job.IdempotencyKey(ref, j.Plan.Steps[ref.Step].Step.Name, undone))
}

// addItems appends to doc the compensation inputs of the map items that may have had an effect.
func addItems(t *txn.Tx, j *job.Job, i uint32, of scope, doc *jsonList) (began bool, err error) {
	list, undone := &jsonList{}, j.TimesUndone(t, i, j.Plan.Steps[i].Step)
	broken := workflow.EachStartedItem(t, j, i, func(ref record.TaskRef, item []byte) bool {
		effect, known := workflow.HadEffect(t, j, ref)
		if effect && !(known && of.uncertainOnly) {
			list.open()
			err = writeUndoInput(t, j, ref, undone, item, known, list)
		}
		return err == nil
	})
	switch {
	case broken != nil:
		return true, broken
	case err != nil || list.n == 0:
		return list.n > 0, err
	case doc.Len()+list.Len()+2 > job.MaxBlob:
		return true, errTooLarge
	}
	doc.open()
	doc.Write(list.Bytes())
	doc.WriteByte(']')
	return true, nil
}
