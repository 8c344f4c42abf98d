package compensation

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A durable function is compensated by a chain of steps, one for each compensation that it has
// registered and each call that may need one, in the reverse order of its journal.

// addFunction adds the steps that compensate function i after the steps in last, and returns the
// new end of the chain. If the page is full before that is done, it returns the next page too.
func addFunction(
	t *txn.Tx, j *job.Job, i uint32, of scope, b *dag.Builder, doc *jsonList, last []string,
) ([]string, *job.CompensationPage, error) {
	ref := j.Ref(i)
	h := job.ReadJournal(t, ref)
	if h.Reverted {
		return last, nil, nil
	}
	left := h.Undoable + uint64(len(h.Running))
	from := h.Count
	if of.from != nil && of.from.Step == i {
		from = of.from.Entry
	}
	for n := from; n > 0 && left > 0; n-- {
		t.Spend(txn.KeyCost)
		e := job.ReadEntry(t, ref, n)
		if !e.Undoable && !h.Runs(n) {
			continue
		}
		left--
		if e.Kind == job.EntryCall && !callNeedsCompensation(t, j, i, n, e) {
			continue
		}
		if doc.n >= job.MaxUndoable && t.Since(meta.VersionUndoPages) {
			return last, of.pageAt(i, n), nil
		}
		name := fmt.Sprintf("%s/%.30s.%d", functionPrefix(j, i), stepLabel(e.Name), n)
		if e.Kind == job.EntryCall || e.Spent {
			// A spent compensation becomes a step without work. The function still counts as compensated
			// then, so a retry does not use the key that it has voided.
			children := "[]"
			if !e.Spent {
				children = `["` + e.Child.String() + `"]`
			}
			doc.open()
			doc.WriteString(children)
			queue := j.Plan.Steps[i].Step.Options.Queue
			b.Compensate(name, dag.Step{Task: name, Input: doc.last(), After: last, Options: dag.Options{Queue: queue}})
		} else if err := addRegistered(t, j, e, name, b, doc, last); err != nil {
			return nil, nil, err
		}
		last = []string{name}
	}
	return last, nil, nil
}

// callNeedsCompensation reports false if the child job of call n certainly needs none.
func callNeedsCompensation(t *txn.Tx, j *job.Job, i uint32, n uint64, e *job.Entry) bool {
	at := j.Ref(i)
	at.Shard = n
	switch child := workflow.Child(t, at); {
	case child == nil:
		return e.Finished() && e.Err == nil // collect reports whether it was purged too early
	case !child.Plan.Graph.Compensable():
		return false
	case !child.State.Ended(), uncertaineffect.KeepsEffects(t, child):
		return true
	case child.State == record.JobSuccess:
		return child.NeedsCompensation(t)
	}
	return job.AwaitsCompensation(t, e.Child)
}

// addRegistered adds the task of a compensation entry.
func addRegistered(
	t *txn.Tx, j *job.Job, e *job.Entry, name string, b *dag.Builder, doc *jsonList, after []string,
) error {
	if uint64(doc.Len())+e.Value.Size()+2 > job.MaxBlob {
		return errTooLarge
	}
	input, err := job.ReadAll(t.SourceFor(j, t).Value(e.Value))
	if err != nil {
		return err
	}
	g, err := t.Graph(job.GraphHashOf(e.Graph), e.Graph)
	if err != nil {
		return err
	}
	t.Spend(len(input) / txn.ReadBytesPerCost)
	doc.open()
	doc.Write(input)
	s := g.Step(0)
	b.Task(name, dag.Step{Task: s.Task, Types: s.Types, Options: s.Options, Input: doc.last(), After: after})
	return nil
}

// functionPrefix returns what comes before the last slash in the names of the steps that compensate
// function i.
func functionPrefix(j *job.Job, i uint32) string {
	const maxBytes = 200
	name := j.Plan.Steps[i].Step.Name
	if len(name) > maxBytes {
		return name[:maxBytes] + "." + strconv.Itoa(int(i))
	}
	return name
}

// stepLabel makes the name of an entry fit into the name of a step, after its last slash.
func stepLabel(name string) string {
	return cmp.Or(strings.Map(func(r rune) rune {
		if r == '/' || !dag.ValidName(string(r)) {
			return '-'
		}
		return r
	}, name), "-")
}

// compensatedStep returns the step of j that the named step of its compensation job compensates.
func compensatedStep(j *job.Job, name string) (dag.StepID, bool) {
	if n, ok := j.Plan.Graph.Lookup(name); ok {
		return n, true
	}
	prefix := name[:max(strings.LastIndexByte(name, '/'), 0)]
	for _, i := range j.Plan.Graph.FunctionSteps() {
		if functionPrefix(j, uint32(i)) == prefix {
			return i, true
		}
	}
	return 0, false
}
