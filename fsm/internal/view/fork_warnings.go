package view

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// forksWarning names the forks of a job, whose work a retry or another fork would repeat. It
// returns "" if there are none.
func (v View) forksWarning(j *job.Job) string {
	if fork, ok := record.JobIDOf(j.Opts.ReplacedBy); ok {
		return fmt.Sprintf("job %s was replaced by job %s: running it again may do the same work twice",
			j.ID, v.describeFork(fork))
	}
	if len(j.Opts.Forks) == 0 {
		return v.originalWarning(j)
	}
	var forks namedList
	for _, fork := range slices.Backward(j.Opts.Forks) {
		id, _ := record.JobIDOf(fork)
		forks.add(maxEffectsNamed, v.describeFork(id))
	}
	return fmt.Sprintf("job %s was forked as %s: running it again may do the same work twice", j.ID, forks)
}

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

// noteForks adds the warning about the forks of a job whose work a retry does, once.
func (w *effectsWalk) noteForks(j *job.Job) {
	if warning := w.v.forksWarning(j); warning != "" && !slices.Contains(w.forked.items, warning) {
		w.forked.add(maxEffectsNamed, warning)
	}
}

// checkFork fills in what a fork may do a second time, and what a new input does not reach. input
// and cut may be nil.
func (v View) checkFork(f *Fork, id record.JobID, p *forkPlan, input []byte, cut *fsmpb.JournalCut) {
	family := v.Ancestry()
	j := family.Job(id)
	if job.RefuseDamaged(j) != nil {
		return
	}
	for _, member := range manage.Lineage(family, j) {
		// A job that has succeeded is forked in order to do its work again.
		if warning := v.forksWarning(member); warning != "" && j.State != record.JobSuccess {
			f.Warnings = append(f.Warnings, warning)
		}
	}
	var repeats namedList
	for i, h := range p.history {
		s := p.graph.Step(dag.StepID(i))
		if j.State == record.JobSuccess || !p.actions[i].Runs() || s.Finally {
			continue
		}
		var from uint64
		if s.Name == cut.GetStep() {
			from = cut.Entry
		} else if h.Began && (s.Child() || s.Function()) { // the mark does not say which step has that child
			f.NoRepair = manage.RefuseReplacedDescendant(j)
		}
		effects, complete := manage.EffectsOfStep(v.records(), j, uint32(i), h, from)
		for _, e := range effects {
			repeats.add(maxEffectsNamed, describeEffect(e))
		}
		if !complete {
			repeats.add(maxEffectsNamed, "step "+s.Name+", because it has too many child jobs to check")
		}
	}
	if f.NoRepair != nil {
		f.Warnings = append(f.Warnings, f.NoRepair.Message)
	}
	if list := repeats.String(); list != "" {
		f.Warnings = append(f.Warnings, "the new job has new idempotency keys, and may repeat the effect of "+list)
	}
	if list := p.undone.String(); list != "" {
		f.Warnings = append(f.Warnings, "the new job can succeed without the effect of "+list+", which was "+
			"compensated and does not run again if its result is given: fork from it instead")
	}
	if lacks := v.forkLacks(j); lacks != "" {
		f.Warnings = append(f.Warnings, "even as a replacement, the new job lacks what a retry would keep: "+lacks)
	}
	if input == nil {
		return
	}
	change, _ := manage.CompareInput(family, j, input, p.history, p.actions) // the API validates the input
	if change == nil {
		return
	}
	if unread := change.RefuseUnread(j); unread != nil {
		f.NoRepair = unread
		f.Warnings = append(f.Warnings, unread.Message)
	} else {
		f.Warnings = append(f.Warnings, outdatedWarnings("fork", family, j, change)...)
	}
}

func describeEffect(e manage.Effect) string {
	text := "step " + e.Label + ", because " + e.Why
	if e.Key != "" {
		text += " (idempotency key " + e.Key + ")"
	}
	return text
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
