package view

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// stuckWarnings says what the compensation job of a stuck saga does not show.
func (v View) stuckWarnings(j *job.Job, g *dag.Graph) (warnings []string) {
	u := job.ReadCompensation(v.Disk, j.ID)
	if u == nil || u.State != job.CompensationStuck {
		return nil
	}
	if !u.By.IsZero() && manage.CompensationJob(v.Ancestry(), u.By, j.ID) == nil {
		warnings = append(warnings, "its compensation job was deleted, and cannot be resumed: "+
			"reverse the effects by hand, then purge this job")
	}
	if !u.Partial || !u.DueForWhole(j) {
		return warnings
	}
	var waiting namedList
	for i, h := range j.History(v.Disk, g) {
		if s := &g.Steps[i]; s.Compensable() && h.Began && !h.Compensated {
			waiting.add(maxStepsNamed, s.Name)
		}
	}
	return append(warnings, "the stuck compensation covers only a part of the job, and the rest has not begun. "+
		"These steps are not compensated: "+waiting.String())
}

// Limits on the steps that a warning names, and on the failed children that are read for one.
const (
	maxStepsNamed     = 100
	maxCaughtChildren = 20
)

// caughtChildWarnings warns a job that has continued after a child whose unknown outcome was
// compensated. A caught task would have kept its effect, so the job may be relying on that.
func (v View) caughtChildWarnings(j *job.Job) (warnings []string) {
	if j.State.Ended() && j.State != record.JobSuccess {
		return nil
	}
	for _, id := range manage.FailedChildren(v.Disk, j.ID, maxCaughtChildren) {
		c := job.ReadJob(v.Disk, id)
		if c == nil || !v.reverted(id) {
			continue
		}
		at, _ := c.PlaceInParent()
		link := v.Disk.Get(record.KeyChild(at))
		caught := len(link) > len(id) || v.StoredGraph(j.Graph).Steps[at.Step].Function()
		if !caught || !bytes.HasPrefix(link, id[:]) {
			continue
		}
		if step := v.compensatedByDefault(c); step != "" {
			warnings = append(warnings, fmt.Sprintf("the job continued without child job %s, whose step %s had an "+
				"unknown outcome and was compensated: check that nothing relies on its effect", id, step))
		}
	}
	return warnings
}

// compensatedByDefault returns a step that was compensated without having succeeded, and that has
// not asked for that with dag.Options.UndoUncertain, or "".
func (v View) compensatedByDefault(j *job.Job) string {
	g := v.StoredGraph(j.Graph)
	for i, h := range j.History(v.Disk, g) {
		if s := &g.Steps[i]; s.Undo != nil && !s.Options.UndoUncertain && h.Compensated && !h.Succeeded {
			return s.Name
		}
	}
	return ""
}

// maxStuckExamined limits the stuck sagas of a namespace that are read for the warnings of one job.
const maxStuckExamined = 100

// stuckCallWarnings warns a job that has continued after a call whose compensation is stuck. It reads
// the index of stuck sagas, which is usually empty, because continue-as-new deletes the journal.
func (v View) stuckCallWarnings(j *job.Job, g *dag.Graph) (warnings []string) {
	if len(g.FunctionSteps()) == 0 || (j.State.Ended() && j.State != record.JobSuccess) {
		return nil
	}
	prefix := record.KeyStuckIn(j.Namespace)
	v.Disk.Ascend(prefix, record.PrefixEnd(prefix), maxStuckExamined, func(key, _ []byte) {
		c := job.ReadJob(v.Disk, record.ParseStuck(key))
		if c != nil && bytes.Equal(c.Opts.Parent, j.ID[:]) && job.AwaitsCompensation(v.Disk, c.ID) {
			warnings = append(warnings, fmt.Sprintf("the compensation of child job %s is stuck, so its effect "+
				"stays until you retry its compensation job", c.ID))
		}
	})
	return warnings
}

// reverted reports whether the steps of a job were compensated.
func (v View) reverted(id record.JobID) bool {
	u := job.ReadCompensation(v.Disk, id)
	return u != nil && u.State == job.CompensationDone && (u.Reverted || !u.Marked)
}
