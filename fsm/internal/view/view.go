// Package view answers read-only queries about jobs, tasks, attempts, workers,
// queues and limits.
//
// All queries are methods of View, which wraps a snapshot of the store. View.Job and View.Jobs
// return a JobView, View.Explain says why a task is not done, View.Chain follows that to its cause,
// and View.Fork and View.RetryPlan work out what a fork or a retry would run.
//
// Nothing here changes the replicated state. Times are stored as elapsed time, and are converted to
// wall time in Unix milliseconds before they are returned.
package view

import (
	"io"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// View adds this package's queries to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }

// JobInput streams a job's input.
func (v View) JobInput(w io.Writer, id record.JobID) error {
	return v.Machine.Render(w, v.Disk, id, func(*dag.Graph) (*dag.Expr, error) { e := dag.Input(); return &e, nil })
}

// JobGraph writes a job's graph in the encoding of a submission.
func (v View) JobGraph(w io.Writer, id record.JobID) (err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return job.ErrNotFound
	}
	_, err = w.Write(dag.Encode(v.StoredGraph(job.GraphOf(b))))
	return err
}

// JobResult streams the result of a job in SUCCESS.
func (v View) JobResult(w io.Writer, id record.JobID) error {
	return v.Machine.Render(w, v.Disk, id, func(g *dag.Graph) (*dag.Expr, error) { return &g.Output, nil })
}

// StepResult streams the result of a step that has succeeded. For a map, that is the list of its
// items' results.
func (v View) StepResult(w io.Writer, id record.JobID, step string) error {
	return v.Machine.Render(w, v.Disk, id, func(g *dag.Graph) (*dag.Expr, error) {
		i, ok := g.Lookup(step)
		if !ok {
			return nil, job.ErrNotFound
		}
		return g.ResultOf(i), nil
	})
}

// TaskInput streams the input of a task that has a record.
func (v View) TaskInput(w io.Writer, ref record.TaskRef) (err error) {
	defer record.Catch(&err)
	return v.Machine.TaskInput(w, v.Disk, ref)
}

// plan builds a private plan of a job's graph for readers. It has the steps and their options, but
// not the numeric IDs of queues and kinds, and it is not shared with the state machine's goroutine.
func (v View) plan(j *job.Job) *job.Plan {
	g := v.StoredGraph(j.Graph)
	p := &job.Plan{Graph: g, Steps: make([]job.StepPlan, g.Len())}
	for i := range p.Steps {
		s := &g.Steps[i]
		o := s.Options.WithDefaults()
		p.Steps[i] = job.StepPlan{Step: s, Opts: o, Retry: o.Retry.WithDefaults(), Priority: o.Priority}
	}
	return p
}
