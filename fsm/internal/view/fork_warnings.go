package view

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// originalWarning is for a fork of a failed job whose work the original or a later fork has taken
// up again. It returns "" for other jobs.
func (v View) originalWarning(fork *job.Job) string {
	id, ok := record.JobIDOf(fork.Opts.ForkOf)
	if !ok {
		return ""
	}
	original := job.ReadJob(v.Disk, id)
	if original == nil {
		return ""
	}
	var rivals namedList
	ranSince := original.Round > 0 && (!original.State.Ended() || original.FinishedMS > fork.CreatedMS)
	if ranSince {
		rivals.add(maxEffectsNamed, v.describeFork(id))
	}
	for _, other := range original.Opts.Forks {
		other, _ := record.JobIDOf(other)
		_, state, _ := v.Disk.JobHead(other)
		gaveUp := state == record.JobFailure || state == record.JobCanceled
		if other != fork.ID && !gaveUp && original.State != record.JobSuccess {
			rivals.add(maxEffectsNamed, v.describeFork(other))
		}
	}
	if len(rivals.items) == 0 {
		return ""
	}
	return fmt.Sprintf("job %s is a fork of job %s, whose work was also taken up by %s: "+
		"running it again may do that work twice", fork.ID, id, rivals)
}

func (v View) describeFork(id record.JobID) string {
	_, state, err := v.Disk.JobHead(id)
	if err != nil {
		return id.String() + " (deleted since, and may have succeeded)"
	}
	return fmt.Sprintf("%s (%s)", id, state)
}

// checkFork fills in what a fork may do a second time or skip, and what a new input does not reach. input
// and cut may be nil.
func (v View) checkFork(f *Fork, id record.JobID, p *forkPlan, input []byte, cut *fsmpb.JournalCut) {
	family := v.Ancestry()
	j := family.Job(id)
	f.original = j
	if job.RefuseDamaged(j) != nil {
		return
	}
	if warning := v.originalWarning(j); warning != "" && j.State != record.JobSuccess {
		f.Warnings = append(f.Warnings, warning)
	}
	if manage.NeedsResuming(v.Disk, j) || !j.State.Ended() { // any other is forked in order to do its work again
		f.effects = manage.EffectsOfForks(family, j)
	}
	for i, h := range p.history {
		s := p.graph.Step(dag.StepID(i))
		if !p.actions[i].Runs() || s.Finally {
			continue
		}
		var from uint64
		if s.Name == cut.GetStep() {
			from = cut.Entry
		} else if h.Began && (s.Child() || s.Function()) { // the mark does not say which step has that child
			f.noRepair = manage.RefuseReplacedDescendant(family, j)
		}
		effects, complete := manage.EffectsOfStep(v.records(), j, uint32(i), h, from)
		if !j.State.Ended() && !j.Steps[i].State.Ended() && (s.Child() || !s.Waits()) {
			effects = []manage.Effect{manage.Certainty(j, uint32(i), "the original job is to run it too")}
		}
		f.effects = append(f.effects, effects...)
		f.tooLarge = f.tooLarge || !complete
	}
	for _, i := range p.undone {
		const why = "it was compensated, and the new job would succeed without its effect: fork from it instead"
		f.effects = append(f.effects, manage.Certainty(j, i, why))
	}
	if lacks := v.forkLacks(j); lacks != "" {
		f.Warnings = append(f.Warnings, "the new job lacks what a retry would keep: "+lacks)
	}
	if input == nil {
		return
	}
	change, _ := manage.CompareInput(family, j, input, p.history, p.actions) // the API validates the input
	if change == nil {
		return
	}
	if unread := change.RefuseUnread(j); unread != nil {
		f.unread = unread
	} else {
		f.Warnings = append(f.Warnings, outdatedWarnings("fork", family, j, change)...)
	}
}

// AdmitFork decides whether a fork may be made, and whether it replaces its original. The questions are
// for a dry run. force permits what no answer covers.
func (v View) AdmitFork(f *Fork, given *fsmpb.Answers, force bool) (q manage.Questions, r *refusal.Refusal) {
	family := v.Ancestry()
	j := f.original
	hasFailed := j.State.Ended() && j.State != record.JobSuccess && family.Since(meta.VersionForks)
	isTaken := manage.ReplacedAbove(family, j) != nil || f.noRepair != nil || len(j.Opts.UndoOf) > 0
	f.Options.ForkReplaces = hasFailed && !(force && isTaken)
	switch parent := manage.Above(family, j); {
	case f.unread != nil:
		return q, f.unread
	case force:
	case hasFailed && f.noRepair != nil:
		return q, f.noRepair
	case hasFailed && isTaken:
		return q, manage.MayReplaceJob(family, j)
	case parent != nil && (hasFailed || manage.TopLevel(family, j).State != record.JobSuccess):
		return q, refusal.New(refusal.CodeConflict, "job %s is part of job %s, which would not get the fork's "+
			"result: retry that job instead, or fork with --force", j.ID, parent.ID)
	}
	q.TooLarge = f.tooLarge && !manage.RepeatsAll(given)
	q.Ask(f.effects, given)
	return q, q.Refusal("fork", j)
}

// forkLacks names what ties others to a failed or canceled job, and does not pass to its fork.
func (v View) forkLacks(j *job.Job) string {
	if !j.State.Ended() || j.State == record.JobSuccess {
		return ""
	}
	var lacks []string
	if j.Opts.Unique != nil {
		lacks = append(lacks, "the unique key, so a second job can run beside it")
	}
	if j.Key != "" {
		lacks = append(lacks, fmt.Sprintf("the job key %q", j.Key))
	}
	if len(j.Opts.Batch) > 0 {
		lacks = append(lacks, "the place in its batch, which counts the job as failed")
	}
	if j.Plan.Graph.Listens() {
		lacks = append(lacks, "any signals that are buffered for the original, or are sent to it later")
	}
	return strings.Join(lacks, "; ")
}

// Replaced reports whether a fork has replaced the job or an attached ancestor, so that retries by
// filter skip it. Otherwise rejection says whether they reject it for a replaced descendant.
func (c Candidate) Replaced() (replaced bool, rejection string) {
	o := c.j.Opts
	if len(o.Parent) == 0 && len(o.ReplacedDescendant) == 0 {
		return len(o.ReplacedBy) > 0, ""
	}
	family := c.z.v.Ancestry()
	j := family.Job(c.ID)
	if manage.ReplacedAbove(family, j) != nil {
		return true, ""
	}
	if r := manage.MayRetryByFilter(family, j); r != nil {
		return false, r.Message
	}
	return false, ""
}

// Options returns the stored options of a job, which the caller must not change, or ErrNotFound.
func (v View) Options(id record.JobID) (o *fsmpb.JobOptions, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return nil, job.ErrNotFound
	}
	return job.DecodeJob(id, bytes.Clone(b)).Opts, nil
}
