package view

import (
	"bytes"
	"io"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// These limits make the cost of a trace independent of the number of items in the job.
const (
	maxTracedItems   = 10_000 // attempts of map items and fold nodes, in the whole job
	sampledItems     = 32     // attempts that are read of a map that exceeds maxTracedItems
	maxScannedLinks  = 1_000  // the latest children of a step, from which maxTracedJobs are chosen
	maxTracedJobs    = 12     // children of one step
	maxTracedPerTask = job.AttemptsKept + 2
)

// StepTrace says when a step ran, and which child jobs it started.
type StepTrace struct {
	Attempts []AttemptView // of a step with one task, in order
	// BeganMS and EndedMS span the attempts of the step's last round, or its wait. 0 means unknown.
	BeganMS, EndedMS int64
	Sampled          bool         // the step has too many items to read, so EndedMS is unknown
	Children         []ChildTrace // by item; if there are many, failed and unfinished ones are preferred
	ChildCount       uint64       // children that the step has started
}

// ChildTrace identifies a child job.
type ChildTrace struct {
	ID   record.JobID
	Item uint64 // from 1; 0 if the step has one child
}

// Trace returns a StepTrace for each step of a job's current run, or ErrNotFound.
func (v View) Trace(id record.JobID) (steps []StepTrace, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, job.ErrNotFound
	}
	g := v.StoredGraph(j.Graph)
	budget := uint64(maxTracedItems)
	steps = make([]StepTrace, len(j.Steps))
	for i := range steps {
		t, s, ref := &steps[i], &g.Steps[i], j.Ref(uint32(i))
		switch {
		case j.Steps[i].State == record.TaskBlocked && j.Round == 0:
		case s.Waits():
			v.traceWait(t, j, s, ref)
		case s.Single():
			t.Attempts = v.stepAttempts(j, g, ref.Step, maxTracedPerTask)
			t.span(t.Attempts)
		default:
			b := v.Disk.Get(record.KeyGroup(id, ref.Step))
			if b == nil {
				break
			}
			limit := max(budget, sampledItems)
			if job.DecodeGroup(b).Ok >= limit {
				limit = sampledItems
			}
			attempts := v.stepAttempts(j, g, ref.Step, int(limit))
			budget -= min(budget, uint64(len(attempts)))
			t.span(attempts)
			if t.Sampled = uint64(len(attempts)) >= limit; t.Sampled {
				t.EndedMS = 0
			}
		}
	}
	return steps, nil
}

// stepAttempts returns at least the first limit attempts of a step. Unlike Attempts, it does not
// decode the job again.
func (v View) stepAttempts(j *job.Job, g *dag.Graph, step uint32, limit int) []AttemptView {
	l := attemptList{v: v, j: j, g: g, limit: limit}
	f := AttemptFilter{Step: g.Steps[step].Name}
	l.scan(record.PartResult, f, step)
	l.scan(record.PartAttempt, f, step)
	if !g.Steps[step].Single() {
		l.scan(record.PartTask, f, step)
		return l.all
	}
	if a := (AttemptView{Ref: j.Ref(step)}); l.running(&a, &j.Steps[step].Task) {
		l.take(a)
	}
	slices.SortFunc(l.all, func(x, y AttemptView) int { return x.Token().compare(y.Token()) })
	return l.all
}

// span sets the times from the attempts of the latest round, so that a step's duration leaves out
// the time that its job spent in the dead-letter queue.
func (t *StepTrace) span(attempts []AttemptView) {
	round := uint32(0)
	for i := range attempts {
		a := &attempts[i]
		if a.Round < round || a.BeganMS == 0 {
			continue
		}
		if a.Round > round {
			round, t.BeganMS, t.EndedMS = a.Round, a.BeganMS, 0
		}
		t.BeganMS, t.EndedMS = min(t.BeganMS, a.BeganMS), max(t.EndedMS, a.EndedMS)
	}
}

// traceWait traces a step that waits for a signal, a race or child jobs.
func (v View) traceWait(t *StepTrace, j *job.Job, s *dag.Step, ref record.TaskRef) {
	if seq := j.Steps[ref.Step].Seq; seq != 0 {
		t.BeganMS = v.State.Shown(meta.SeqTimeMS(seq))
	}
	if b := j.ResultOf(v.Disk, ref); b != nil {
		t.EndedMS = v.State.Shown(job.DecodeResult(bytes.Clone(b)).By.Ended)
	}
	if !s.Child() {
		return
	}
	low := record.KeyChild(ref)
	it := v.Disk.Iter(low, record.PrefixEnd(low))
	defer func() { record.Must(it.Close()) }()
	link := func() ChildTrace { return ChildTrace{record.JobID(it.Value()), record.ParseChild(it.Key()).Shard} }
	var byInterest [3][]ChildTrace // failed, unfinished, others; the latest first
	for n, ok := 0, it.Last(); ok && n < maxScannedLinks; n, ok = n+1, it.Prev() {
		c := link()
		t.ChildCount = max(t.ChildCount, c.Item, 1)
		switch _, state, err := v.Disk.JobHead(c.ID); {
		case err != nil: // it was purged
		case state == record.JobFailure:
			byInterest[0] = append(byInterest[0], c)
		case !state.Ended():
			byInterest[1] = append(byInterest[1], c)
		default:
			byInterest[2] = append(byInterest[2], c)
		}
	}
	for _, all := range byInterest {
		for i := len(all) - 1; i >= 0 && len(t.Children) < maxTracedJobs; i-- {
			if v.childAt(all[i], ref) != nil {
				t.Children = append(t.Children, all[i])
			}
		}
	}
	slices.SortFunc(t.Children, func(a, b ChildTrace) int { return int(a.Item) - int(b.Item) })
	if t.BeganMS == 0 && it.First() {
		if first := v.childAt(link(), ref); first != nil {
			t.BeganMS = v.State.Shown(first.CreatedMS)
		}
	}
}

// childAt reads a child job of a step. It returns nil if the job was purged, even if another job
// now has its ID.
func (v View) childAt(c ChildTrace, step record.TaskRef) *job.Job {
	b := v.Disk.Get(record.KeyJob(c.ID))
	if b == nil {
		return nil
	}
	child := job.DecodeJob(c.ID, bytes.Clone(b))
	step.Shard = c.Item
	if place, _ := child.PlaceInParent(); place != step {
		return nil
	}
	return child
}

// StepInput streams the input of a step whose dependencies have finished. For a map or fold, that
// is the whole list.
func (v View) StepInput(w io.Writer, id record.JobID, step uint32) error {
	return v.withSource(id, step, func(src job.Source, s *dag.Step) error {
		if s.Single() {
			return src.WriteTaskInput(w, record.TaskRef{Job: id, Step: step}, nil)
		}
		return dag.Render(w, &s.Input, src)
	})
}

// ItemInput streams the input of a map item or fold node. Unlike TaskInput, it also finds that of
// a task without a record, at a cost in proportion to its position in the list. It calls stop now
// and then, and gives up with its error.
func (v View) ItemInput(w io.Writer, ref record.TaskRef, stop func() error) error {
	return v.withSource(ref.Job, ref.Step, func(src job.Source, s *dag.Step) error {
		if b := v.Disk.Get(record.KeyTask(ref)); b != nil {
			return src.WriteTaskInput(w, ref, job.DecodeTask(bytes.Clone(b)))
		}
		b := v.Disk.Get(record.KeyGroup(ref.Job, ref.Step))
		if b == nil {
			return job.ErrNotFound
		}
		group, node := job.DecodeGroup(b), dag.NodeOf(ref.Shard)
		position, tk := ref.Shard, new(job.Task)
		switch {
		case s.Kind == dag.StepMap && position >= group.Total:
			return job.ErrNotFound
		case s.Kind == dag.StepMap:
		case src.ResultOf(v.Disk, ref) == nil:
			return job.ErrNotFound
		case node.Level == 1 && group.Limit > 0:
			position = node.Index
		default: // its input is the results of other tasks
			return src.WriteTaskInput(w, ref, tk)
		}
		list, err := src.InputList(ref.Step)
		for n := uint64(0); n < position && err == nil; n++ {
			if _, tk.ListCursor, _, err = list.Pass(tk.ListCursor, 0, 0); err == nil && n%1024 == 0 {
				err = stop()
			}
		}
		if err != nil {
			return err
		}
		return src.WriteTaskInput(w, ref, tk)
	})
}

// ItemResult streams the result of a map item or fold node. It returns ErrNotFound if there is none.
func (v View) ItemResult(w io.Writer, ref record.TaskRef) error {
	return v.withSource(ref.Job, ref.Step, func(src job.Source, _ *dag.Step) error {
		b := src.ResultOf(v.Disk, ref)
		if b == nil {
			return job.ErrNotFound
		}
		doc := src.Value(job.DecodeResult(bytes.Clone(b)).Value)
		_, err := io.Copy(w, io.NewSectionReader(doc, 0, doc.Size()))
		return err
	})
}

// InputChanged reports whether an operator has changed the input of a job or of one of its tasks.
// StepInput and ItemInput may then differ from what earlier attempts received.
func (v View) InputChanged(id record.JobID) (changed bool, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	return b != nil && job.DecodeJob(id, bytes.Clone(b)).InputChanged, nil
}

// withSource calls f with the values of a job and one of its steps.
func (v View) withSource(id record.JobID, step uint32, f func(job.Source, *dag.Step) error) (err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return job.ErrNotFound
	}
	j := job.DecodeJob(id, bytes.Clone(b))
	g := v.StoredGraph(j.Graph)
	if int(step) >= g.Len() {
		return job.ErrNotFound
	}
	return f(job.Source{InlineValues: j.InlineValues, R: v.Disk, ID: id, Graph: g}, &g.Steps[step])
}
