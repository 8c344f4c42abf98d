package view

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// UndoScope says what a job's compensation leaves out.
type UndoScope struct {
	// FinallyOnly reports that it runs only finally steps, because no other step had an effect to
	// compensate.
	FinallyOnly bool
	// EarlierRuns reports that the job or a child job has continued as new. The effects of those
	// runs are final. For a long list of children, it reports that they may have.
	EarlierRuns bool
}

// Limits on the child jobs that undoScope reads: in all, and of one step.
const (
	maxScopeJobs     = 64
	maxScopeSiblings = 8
)

func (v View) undoScope(j *job.Job, g *dag.Graph, u *job.Compensation) UndoScope {
	if u.Partial { // it covers only the losers of a race
		return UndoScope{}
	}
	if job.KeepsEffects(v.Disk, j.ID) {
		return UndoScope{FinallyOnly: true}
	}
	w := scopeWalk{v: v, left: maxScopeJobs}
	w.visit(j, g, false)
	return UndoScope{FinallyOnly: !w.compensates && len(g.FinallySteps()) > 0, EarlierRuns: w.earlierRuns}
}

// scopeWalk examines a job and the attached children that its compensation covers.
type scopeWalk struct {
	v           View
	left        int
	compensates bool // a step was or will be compensated
	earlierRuns bool
}

// visit examines j. If j is a sample of many siblings, it assumes whatever their graph allows.
func (w *scopeWalk) visit(j *job.Job, g *dag.Graph, sample bool) {
	if slices.ContainsFunc(g.Steps, func(s dag.Step) bool { return s.Compensable() }) {
		w.earlierRuns = w.earlierRuns || (g.Again != nil && (sample || job.ReadRunInfo(w.v.Disk, j.ID).Number > 0))
		w.compensates = w.compensates || sample
	}
	u := job.ReadCompensation(w.v.Disk, j.ID)
	w.compensates = w.compensates || (u != nil && (u.Reverted || !u.Marked || (u.State != job.CompensationDone && w.plansUndo(g, u))))
	for i := range g.Steps {
		s, ref := &g.Steps[i], j.Ref(uint32(i))
		if s.Function() || (s.Child() && s.Compensable()) {
			w.visitChildren(ref, sample)
		}
		w.earlierRuns = w.earlierRuns || (s.Function() && job.ReadJournal(w.v.Disk, ref).Run > 0)
	}
}

// plansUndo reports whether the unfinished compensation job of a job with graph g has a step that
// is not a finally step.
func (w *scopeWalk) plansUndo(g *dag.Graph, u *job.Compensation) bool {
	b := w.v.Disk.Get(record.KeyJob(u.By))
	if b == nil {
		return u.State != 0
	}
	return u.State != 0 && slices.ContainsFunc(w.v.StoredGraph(job.GraphOf(b)).Steps, func(s dag.Step) bool {
		i, ok := g.Lookup(s.Name)
		return !ok || !g.Step(i).Finally // the steps that compensate a function have names of their own
	})
}

func (w *scopeWalk) visitChildren(step record.TaskRef, sample bool) {
	var children []record.JobID
	prefix := record.KeyChild(step)
	w.v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(_, link []byte) bool {
		children = append(children, record.JobID(link))
		return len(children) <= maxScopeSiblings
	})
	if len(children) > maxScopeSiblings {
		children, sample = children[:1], true
	}
	for _, id := range children {
		if w.left == 0 {
			w.compensates = true
			return
		}
		w.left--
		if child := job.ReadJob(w.v.Disk, id); child != nil {
			w.visit(child, w.v.StoredGraph(child.Graph), sample)
		}
	}
}

// ranOnlyFinally reports whether a job was canceled without compensation, and its finally steps have
// run. Showing that as UNDONE would say that its effects are gone.
func (v View) ranOnlyFinally(j *job.Job, u *job.Compensation) bool {
	return u.State == job.CompensationDone && job.KeepsEffects(v.Disk, j.ID)
}
