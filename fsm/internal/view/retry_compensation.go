package view

import (
	"encoding/json"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// stuckChildren examines a step of a compensation job that compensates child jobs. Its retry also
// retries their compensation jobs that are stuck.
func (w *effectsWalk) stuckChildren(by *job.Job, i uint32) {
	source := job.Source{InlineValues: by.InlineValues, R: w.v.Disk, ID: by.ID, Graph: by.Plan.Graph}
	list, err := source.InputList(i)
	record.Must(err)
	var at dag.Cursor
	for ; w.left >= 0; w.left-- {
		item, next, ok, err := list.Next(at)
		record.Must(err)
		if !ok {
			return
		}
		at = next
		var text string
		record.Must(json.Unmarshal(item, &text))
		child, err := record.ParseJobID(text)
		record.Must(err)
		w.retryIfStuck(job.ReadCompensation(w.v.Disk, child))
	}
	w.partial = true
}

// retryIfStuck examines the retry of a compensation, which may be nil.
func (w *effectsWalk) retryIfStuck(u *job.Compensation) {
	if u == nil || u.State != job.CompensationStuck || u.By.IsZero() {
		return
	}
	w.left -= effectsJobCost
	if by := w.family.Job(u.By); by != nil && by.State.Ended() {
		w.retry(by)
	}
}

// noteCompensation warns of a detached child that its parent cannot resume yet. The parent of an
// attached one awaits the compensation too, and is rejected itself.
func (w *effectsWalk) noteCompensation(c *job.Job) {
	if manage.Above(w.family, c) != nil {
		return
	}
	if r := job.ReadCompensation(w.v.Disk, c.ID).MayRetry(c.ID); r != nil {
		const warning = "this retry cannot resume a child job yet, and may repeat effects of that job once it can: "
		w.blocked.add(maxEffectsNamed, warning+wording.Text(r.Message))
	}
}

// walkLaterRetry is walkRetry for a retry that may come after a pending compensation has finished.
func (v View) walkLaterRetry(id record.JobID, cut *fsmpb.JournalCut) *effectsWalk {
	w := v.newWalk(id)
	w.anticipates = cut == nil && job.AwaitsCompensation(v.Disk, id)
	return w.start(cut)
}

// historyAtRetry returns the history that a job will have when its retry is accepted. That is only
// after its compensation, so advice that is given earlier has to assume that outcome.
func (w *effectsWalk) historyAtRetry(j *job.Job) []dag.StepHistory {
	history := w.family.History(j)
	if !w.anticipates || !job.AwaitsCompensation(w.v.Disk, j.ID) {
		return history
	}
	history = slices.Clone(history)
	for i := range history {
		s := &j.Plan.Graph.Steps[i]
		if s.Finally || (history[i].Began && s.Compensable()) {
			history[i].Compensated = true
		}
	}
	return history
}
