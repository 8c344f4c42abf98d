package view

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// What the preview of an action needs to know about a job's relatives, compensation and key.

// ParentID returns the ID of the job that has created this one as its child, or zero.
func (c Candidate) ParentID() record.JobID {
	at, _ := c.j.PlaceInParent()
	return at.Job
}

// WaitingParent returns the unfinished job that waits for this one. It does so even if this one is
// detached, which only means that the parent's end does not cancel it.
func (c Candidate) WaitingParent() (parent Candidate, detached, ok bool) {
	parent, detached, ok = c.linkedParent()
	at, _ := c.j.PlaceInParent()
	if !ok || parent.j.State.Ended() || parent.j.Steps[at.Step].State.Ended() {
		return Candidate{}, false, false
	}
	hasOutcome := len(c.z.v.Disk.Get(record.KeyChild(at))) > len(c.ID)
	return parent, detached, !hasOutcome
}

// linkedParent returns the job's parent, unless that was deleted or has replaced this child.
func (c Candidate) linkedParent() (parent Candidate, detached, ok bool) {
	at, isChild := c.j.PlaceInParent()
	if !isChild || !bytes.HasPrefix(c.z.v.Disk.Get(record.KeyChild(at)), c.ID[:]) {
		return parent, false, false
	}
	p := job.ReadJob(c.z.v.Disk, at.Job)
	if p == nil {
		return parent, false, false
	}
	return c.z.candidate(p), c.z.shape(p).graph.Steps[at.Step].Options.Detached, true
}

// KeptForParent predicts whether manage.MayPurge rejects the job, once the ancestors for which
// deleted returns true are gone.
func (c Candidate) KeptForParent(deleted func(Candidate) bool) bool {
	compensable := c.j.State == record.JobSuccess && c.z.shape(c.j).graph.Compensable()
	if !compensable || c.z.v.State.Version < meta.VersionFamily {
		return false
	}
	for child := c; ; {
		parent, detached, ok := child.linkedParent()
		switch {
		case !ok || deleted(parent):
			return false
		case detached:
			return child.ID != c.ID && parent.j.Steps[child.j.Opts.ParentStep].State == record.TaskWaiting
		case parent.j.State != record.JobSuccess, parent.compensation().State == job.CompensationRunning:
			return true
		}
		child = parent
	}
}

// MayHaveChildren reports whether the job's workflow can start child jobs.
func (c Candidate) MayHaveChildren() bool { return c.z.shape(c.j).graph.Parental() }

// MayHaveFormerChildren reports whether a retry or continue-as-new may have dropped links to
// children.
func (c Candidate) MayHaveFormerChildren() bool { return c.j.Round > 0 && c.MayHaveChildren() }

// Children calls f with the IDs of the child jobs of each step that has any.
func (c Candidate) Children(f func(ids []record.JobID, detached bool)) {
	g := c.z.shape(c.j).graph
	if !g.Parental() {
		return
	}
	byStep := make([][]record.JobID, g.Len())
	prefix := record.KeyData(c.ID, record.PartChild)
	c.z.v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, link []byte) bool {
		step := record.ParseChild(k).Step
		byStep[step] = append(byStep[step], record.JobID(link))
		return true
	})
	for i, ids := range byStep {
		if len(ids) > 0 {
			f(ids, g.Steps[i].Options.Detached)
		}
	}
}

// Compensable reports whether the job's workflow, or that of a descendant, may have a compensation.
func (c Candidate) Compensable() bool { return c.z.shape(c.j).graph.Compensable() }

// Child returns one of the jobs of Children, unless it was deleted.
func (c Candidate) Child(id record.JobID) (Candidate, bool) {
	j := job.ReadJob(c.z.v.Disk, id)
	if j == nil || !bytes.Equal(j.Opts.Parent, c.ID[:]) {
		return Candidate{}, false
	}
	return c.z.candidate(j), true
}

// compensation returns the job's compensation record, or an empty one.
func (c Candidate) compensation() job.Compensation {
	if c.z.shape(c.j).graph.Compensable() {
		if u := job.ReadCompensation(c.z.v.Disk, c.ID); u != nil {
			return *u
		}
	}
	return job.Compensation{}
}

// CompensationJob returns the latest job that compensates this one.
func (c Candidate) CompensationJob() (Candidate, bool) {
	if id := c.compensation().By; !id.IsZero() {
		if by := manage.CompensationJob(c.z.v.Ancestry(), id, c.ID); by != nil {
			return c.z.candidate(by), true
		}
	}
	return Candidate{}, false
}

// Compensated reports whether the job's compensation has finished.
func (c Candidate) Compensated() bool { return c.compensation().State == job.CompensationDone }

// OwedCompensation reports whether an ended job has effects that a stuck compensation has yet to
// reverse, its own or an ancestor's, and that no compensation job would reverse without it.
func (c Candidate) OwedCompensation() bool {
	switch u := c.compensation(); {
	case u.State == job.CompensationStuck:
		_, hasJob := c.CompensationJob()
		return !hasJob || (u.Partial && u.DueForWhole(c.j))
	case u.State != 0 || !c.j.Derived() || c.j.State != record.JobSuccess || !c.HasEffects():
		return false
	}
	family := c.z.v.Ancestry()
	return manage.OwedCompensation(family, family.Job(c.ID))
}

// HasEffects reports whether a compensation of the job would run tasks of its own.
func (c Candidate) HasEffects() bool {
	g := c.z.shape(c.j).graph
	if !g.Compensable() {
		return false
	}
	cleansUp := len(g.FinallySteps()) > 0 && !c.j.State.Ended()
	source := job.Source{InlineValues: c.j.InlineValues, R: c.z.v.Disk, ID: c.ID, Graph: g}
	for i := range uint32(len(c.j.Steps)) {
		if cleansUp && c.j.Began(source, i) {
			return true
		}
		if !c.j.Steps[i].Compensated() && c.stepHasEffects(&g.Steps[i], i) {
			return true
		}
	}
	return false
}

// Committed reports whether the job is a call that its function has made final.
func (c Candidate) Committed() bool {
	at, isChild := c.j.PlaceInParent()
	if !isChild {
		return false
	}
	function := record.TaskRef{Job: at.Job, Step: at.Step}
	h := job.ReadJournal(c.z.v.Disk, function)
	return at.Shard > 0 && at.Shard <= h.Committed && job.ReadEntry(c.z.v.Disk, function, at.Shard).Final
}

func (c Candidate) stepHasEffects(step *dag.Step, i uint32) bool {
	switch s := &c.j.Steps[i]; {
	case step.Function():
		return job.ReadJournal(c.z.v.Disk, c.j.Ref(i)).Undoable > 0
	case step.Undo == nil:
		return false
	case step.Single():
		return s.State == record.TaskSuccess || c.isUncertain(i)
	}
	b := c.z.v.Disk.Get(record.KeyGroup(c.ID, i))
	return b != nil && job.DecodeGroup(b).Next > 0
}

// isUncertain reports whether a step's only task is compensated although it has not succeeded.
func (c Candidate) isUncertain(step uint32) (uncertain bool) {
	s := &c.j.Steps[step]
	if c.z.v.State.Version >= meta.VersionUnknownOutcomes {
		return s.Fence != (record.Fence{}) || s.Tries > 0
	}
	// Until then, an attempt that has returned an error counts as having had no effect.
	uncertain = s.State == record.TaskStarted
	low := record.KeyAttempts(c.j.Ref(step))
	c.z.v.Disk.Scan(low, record.KeyAttempt(c.j.Ref(step), job.StepErrorNumber), func(_, b []byte) bool {
		uncertain = uncertain || job.DecodeAttempt(b).InterruptedIn(c.j.Round)
		return !uncertain
	})
	return uncertain
}

// WouldKeepEffect reports whether the job has a task that waits for another attempt, and that its
// end would not compensate because the cluster's upgrade is unfinished.
func (c Candidate) WouldKeepEffect() bool {
	return c.z.shape(c.j).graph.Undoable() && c.z.v.inference().WouldKeepEffect(c.j)
}

// HoldsAwaitedKey reports whether other jobs wait for a unique key that this one holds.
func (c Candidate) HoldsAwaitedKey() bool {
	if c.j.Opts.Unique == nil {
		return false
	}
	line, _ := unique.LineOf(c.z.v.Disk, c.j, c.Workflow())
	return line.Holder == c.ID && unique.WaitingBehind(c.z.v.Disk, c.j, c.Workflow()) > 0
}
